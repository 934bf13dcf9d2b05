name: Bug report
description: Something does not work as the manual says. For a vulnerability, read SECURITY.md instead.
labels: [bug]
body:
  - type: textarea
    id: steps
    attributes:
      label: What did you do?
      description: A small program or the commands, and what you expected.
    validations:
      required: true
  - type: textarea
    id: result
    attributes:
      label: What happened?
      description: Include the error with its code, and the log of each node that took part.
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Output of zmqnet doctor
      description: Run it with the settings of your nodes. It shows names and addresses, so remove private ones.
      render: text
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Of zmqnet on each node, of Node.js, and the operating system.
    validations:
      required: true

name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  # It fails within minutes, before the whole gate has taken an hour of a runner.
  quick:
    strategy:
      matrix:
        node: [20, 26]
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: ${{ matrix.node }}
      - run: npm test
      - run: npm run lint

  linux:
    needs: quick
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # .ci/run needs root and Debian: its mirror has Node.js for ARM, and Ubuntu's Chromium is only a snap.
    # The tests make network namespaces, which takes privileges, and need an init process that reaps orphans.
    container:
      image: node:24-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
        with:
          # The tests build earlier releases from the history.
          fetch-depth: 0
      # The checkout belongs to the user of the runner, and git refuses it to root.
      - run: chown -R root:root .
      # It fetches Node.js for Windows.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: bash .ci/run

  # .gitattributes keeps line feeds, although git on the Windows runner is set to convert them.
  desktop:
    needs: quick
    strategy:
      fail-fast: false
      matrix:
        include:
          - os: macos-latest
            shell: bash
          # PowerShell would remove the `--`, and Git Bash would add programs that Windows does not have.
          - os: windows-latest
            shell: cmd
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    defaults:
      run:
        shell: ${{ matrix.shell }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 22
      - run: npm start -- --once
      - run: npm test
        if: ${{ !cancelled() }}

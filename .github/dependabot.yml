version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    groups:
      development:
        dependency-type: development
        # It is bundled into the package, so its updates must not hide in a group.
        exclude-patterns: ['@noble/ciphers']
    ignore:
      # docs/internals/decisions/003-yargs.md has the reason.
      - dependency-name: yargs
        update-types: ['version-update:semver-major']
      # The tests need this older major version under its alias.
      - dependency-name: typescript-5
        update-types: ['version-update:semver-major']
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly

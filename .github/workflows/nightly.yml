name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        include:
          # The commit may be that of last night, so the number of the run gives the seeds.
          - node: 20
            command: npm run soak -- --seed ${{ github.run_number }}000
          - node: 20
            command: npm run soak -- --large --seed ${{ github.run_number }}000
          - node: 22
            command: npm test -- --all
          - node: 24
            command: npm test -- --all
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # ci.yml gives the reasons for the container and the steps.
    container:
      image: node:${{ matrix.node }}-bookworm
      options: --privileged --init --ulimit nofile=65536
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - run: chown -R root:root .
      - run: bash .ci/run ${{ matrix.command }}

  # Jazzer.js needs a newer glibc than the Debian container has.
  fuzz:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      - run: npm run fuzz
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-results
          path: fuzz/results

  # Each benchmark runs once, so that none stops working unnoticed. The figures of a shared runner mean nothing.
  benchmark:
    strategy:
      fail-fast: false
      matrix:
        name: [client-cost, clients, command, groups, growth, jobs, joining, main, mqtt, page, secure, store,
          turns]
        options: ['']
        include:
          - name: growth
            options: --memory
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: node:20-bookworm
      options: --privileged --init --ulimit nofile=65536
    steps:
      - uses: actions/checkout@v6
      - run: chown -R root:root .
      - run: apt-get update && apt-get install --yes --no-install-recommends nats-server redis-server
      # A test run also compiles the helpers that some benchmarks import.
      - run: npm test -- test/base
      - run: bash .ci/run node bench/${{ matrix.name }}.js ${{ matrix.options }}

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
          - name: soak
            node: 20
            command: npm run soak -- --seed ${{ github.run_number }}000
          - name: large-soak
            node: 20
            command: npm run soak -- --large --seed ${{ github.run_number }}000
          - name: gate-20
            node: 20
            command: npm test -- --all
          - name: gate-22
            node: 22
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
      # With `shell: bash`, a failure before the pipe fails the step.
      - shell: bash
        run: bash .ci/run ${{ matrix.command }} 2>&1 | tee /tmp/results.txt
      # A run that fails leaves its files in such a folder.
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.name }}
          path: |
            /tmp/results.txt
            /tmp/zmqnet-soak-*

  # Jazzer.js needs a newer glibc than the Debian container has.
  fuzz:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      # A cache cannot change, so each night saves its own, and begins with the latest.
      - uses: actions/cache/restore@v4
        with:
          path: fuzz/results/*/corpus
          key: fuzz-corpus-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: fuzz-corpus-
      - run: npm run fuzz
      - if: ${{ !cancelled() }}
        uses: actions/cache/save@v4
        with:
          path: fuzz/results/*/corpus
          key: fuzz-corpus-${{ github.run_id }}-${{ github.run_attempt }}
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

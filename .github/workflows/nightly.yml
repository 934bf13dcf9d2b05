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
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: chown -R root:root .
      - run: bash .ci/run ${{ matrix.command }}

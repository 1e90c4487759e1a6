# Runs the stages of .ci/run in parallel, for every change.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: golang:1.26-bookworm
      options: --init --privileged # the tests create namespaces and cgroups
    strategy:
      fail-fast: false
      matrix:
        target:
          - lint lint-js
          - demo test
          - test-python
          - test-typescript
          - test-abilities
          - long
          - race
          - interop AREA='Browser|Bed|Chat|Readme|Helm'
          - docs
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: ./.github/actions/cache
        with:
          target: ${{ matrix.target }}
      - run: make ${{ matrix.target }}

# Runs the checks that are too slow for every change, or whose result changes without a commit.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: golang:1.26-bookworm
      options: --init --privileged --cgroupns=host # the tests create namespaces and cgroups
    strategy:
      fail-fast: false
      matrix:
        target:
          - nightly
          - interop SKIP=PreviousRelease
          - soak
          - vulncheck
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests of mixed versions build the previous release
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: ./.github/actions/cache
        with:
          target: ${{ matrix.target }}
      - run: make ${{ matrix.target }}

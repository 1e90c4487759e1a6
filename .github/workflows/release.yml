# Builds a release's archives, packages, images, wheels and npm packages from its tag. It publishes nothing.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: golang:1.26-bookworm # the images are built from Debian 12's packages
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the version comes from the tag
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make dist
      - uses: actions/upload-artifact@v7
        with:
          name: mw-${{ github.ref_name }}
          path: dist/
          if-no-files-found: error

# Build, test, release, and send an alert on failure. The GitHub Actions equivalent:
#
#   env: {VERSION: 1.10}
#   jobs:
#     build:
#       runs-on: [self-hosted]
#       timeout-minutes: 5
#       steps: [{run: echo "mw $VERSION" > program}]
#     test:
#       needs: build
#       steps: [{run: grep 1.10 program}]
#     release:
#       needs: [build, test]
#       steps: [{run: mv program released}]
#     report:
#       if: failure()
#       needs: release
#       steps: [{run: mail -s "no release" ops}]
defaults:
  here: true
  env: {VERSION: 1.10}
  on-failure: mail -s "no release, as $MW_ENDED_NAME failed" ops
tasks:
  build:
    run: echo "mw $VERSION" > program
    timeout: 5m
  test:
    run: grep 1.10 program
    after: build
  release:
    run: mv program released
    after: [build, test]

# A cleanup step that always runs, and a step that may fail. The GitHub Actions equivalent:
#
#   jobs:
#     start:
#       steps: [{run: echo up > database}]
#     lint:
#       continue-on-error: true
#       steps: [{run: exit 1}]
#     test:
#       needs: [start, lint]
#       steps: [{run: grep down database}]
#     stop:
#       if: always()
#       needs: test
#       steps: [{run: rm database; echo stopped}]
defaults:
  here: true
tasks:
  start: echo up > database
  lint:
    run: exit 1
    allow-failure: true
  test:
    run: grep down database
    after: [start, lint]
  stop:
    run: rm database; echo stopped
    finally: true
    undoes: start

# A test matrix. The GitHub Actions equivalent:
#
#   jobs:
#     test:
#       strategy: {fail-fast: false, matrix: {shell: [sh, bash]}}
#       steps: [{run: '${{ matrix.shell }} -c "echo tested with $0"'}]
#     publish:
#       needs: test
#       steps: [{run: echo published}]
tasks:
  test:
    each: [sh, bash]
    run: [$(mw.item), -c, echo tested with $0]
  publish:
    run: echo published
    after: test

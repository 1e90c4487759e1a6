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
  test-sh: &test
    run: $SHELL_NAME -c 'echo tested with $0'
    env: {SHELL_NAME: sh}
  test-bash:
    <<: *test
    env: {SHELL_NAME: bash}
  publish:
    run: echo published
    after: [test-sh, test-bash]

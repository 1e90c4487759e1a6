name: Cache builds and environments
description: Restores Go's caches and the tools that the make targets install, and saves them after a successful job.
inputs:
  target:
    description: The job's make targets. Each has its own cache, because each compiles with other flags.
    required: true
runs:
  using: composite
  steps:
    # A restored cache also has the results of tests, which do not depend on every program that a test runs.
    - id: go
      run: |
        echo "GOFLAGS=-count=1" >> "$GITHUB_ENV"
        echo "build=$(go env GOCACHE)" >> "$GITHUB_OUTPUT"
        echo "modules=$(go env GOMODCACHE)" >> "$GITHUB_OUTPUT"
        echo "version=$(go env GOVERSION)" >> "$GITHUB_OUTPUT"
      shell: bash
    # A cache cannot be replaced, so each commit saves a new one, and starts from the most recent.
    - uses: actions/cache@v4
      with:
        path: |
          ${{ steps.go.outputs.build }}
          ${{ steps.go.outputs.modules }}
          ~/.cache/mw
          ~/.cache/mw-*
          ~/.cache/staticcheck
          ~/.npm
        key: ${{ inputs.target }} ${{ steps.go.outputs.version }} ${{ github.sha }}
        restore-keys: ${{ inputs.target }} ${{ steps.go.outputs.version }}

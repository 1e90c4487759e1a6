name: Set up the tools
description: Installs the package managers that the make targets use. The job must run in the golang container, as root.
runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the Makefile and the tests read its history.
    - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - run: apt-get update && apt-get install -y --no-install-recommends bzip2 iproute2 python3 python3-venv
      shell: bash
    - uses: actions/setup-node@v7
      with:
        node-version: 22
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none

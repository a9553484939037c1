name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # .ci/run installs Debian's packages. Its faults need network namespaces and loop devices.
      image: golang:1.26-bookworm
      options: --init --privileged
    steps:
    - uses: actions/checkout@v5
      with:
        fetch-depth: 0 # The steps api and mixed build earlier releases.
        persist-credentials: false
    - name: Let root use the runner's checkout
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - uses: mamba-org/setup-micromamba@v2 # The step etcd3416 takes its etcd from conda-forge.
      with:
        init-shell: none
    - run: .ci/run

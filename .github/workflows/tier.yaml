name: tier

# Runs a tier of .ci/run as a matrix, with one job for each line of .ci/run --list.
on:
  workflow_call:
    inputs:
      name:
        description: nightly, or empty for the first tier
        type: string
        default: ''

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - id: list
      shell: bash
      env:
        TIER: ${{ inputs.name }}
      run: |
        jobs=$(.ci/run --list ${TIER:+"$TIER"} | jq --raw-input --null-input --compact-output '[inputs]')
        echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  run:
    name: ${{ matrix.steps }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        steps: ${{ fromJSON(needs.list.outputs.jobs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.name == 'nightly' && 90 || 30 }}
    container:
      # The steps install Debian's packages. Their faults need network namespaces and loop devices.
      image: golang:1.26-bookworm
      options: --init --privileged
    steps:
    - uses: actions/checkout@v5
      with:
        fetch-depth: 0 # The steps api and mixed build earlier releases.
        persist-credentials: false
    - name: Let root use the runner's checkout
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - uses: mamba-org/setup-micromamba@v2 # Some steps take programs from conda-forge.
      with:
        init-shell: none
    # A repository has room for only a few such caches, so the nightly jobs start without one.
    - uses: actions/cache@v4
      if: inputs.name == ''
      with:
        path: |
          /go/pkg/mod
          ~/.cache/go-build
        key: go1.26-${{ matrix.steps }}-${{ hashFiles('**/go.sum') }}
    - env:
        STEPS: ${{ matrix.steps }}
      run: echo "$STEPS" | xargs .ci/run

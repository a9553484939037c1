name: tier

# Runs a tier of .ci/run as a matrix, with one job for each line of .ci/run --list.
on:
  workflow_call:
    inputs:
      name:
        description: nightly, release, or empty for the first tier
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
    timeout-minutes: ${{ inputs.name == '' && 30 || 90 }}
    container:
      # The steps install Debian's packages. Their faults need network namespaces and loop devices.
      # The step maintenance boots hosts, for which it needs root and cgroups that it can write.
      image: golang:1.27-bookworm
      options: --init --privileged --user root
    steps:
    - uses: actions/checkout@v5
      with:
        fetch-depth: 0 # The steps api, mixed and maintenance build the last release.
        persist-credentials: false
    - name: Let root use the runner's checkout
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - uses: mamba-org/setup-micromamba@v3 # Some steps take programs from conda-forge.
      with:
        init-shell: none
    # A repository has room for only a few such caches, so the nightly jobs start without one.
    - uses: actions/cache@v5
      if: inputs.name == ''
      with:
        path: |
          /go/pkg/mod
          ~/.cache/go-build
        key: go1.27-${{ matrix.steps }}-${{ hashFiles('**/go.sum') }}
    - env:
        STEPS: ${{ matrix.steps }}
      run: echo "$STEPS" | xargs .ci/run
    # A failed step leaves its reports and logs in /tmp. An artifact does not allow every file name, so they are packed.
    - name: Pack the reports
      if: failure()
      run: tar -czf reports.tar.gz --one-file-system --exclude=wal --exclude=snap -C /tmp .
    - uses: actions/upload-artifact@v6
      if: failure()
      with:
        name: reports of ${{ matrix.steps }}, attempt ${{ github.run_attempt }}
        path: reports.tar.gz
        retention-days: 14

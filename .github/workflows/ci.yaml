name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

# .ci/lib/step.sh lists the same versions of Go.
jobs:
  first-tier:
    strategy:
      fail-fast: false
      matrix:
        go: ['1.26', '1.27']
    uses: ./.github/workflows/tier.yaml
    with:
      go: ${{ matrix.go }}

  macos:
    strategy:
      fail-fast: false
      matrix:
        go: ['1.26', '1.27']
    runs-on: macos-15
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: actions/setup-go@v6
      with:
        go-version: ${{ matrix.go }}.x
    - run: go test ./...

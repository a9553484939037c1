name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  first-tier:
    uses: ./.github/workflows/tier.yaml

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: actions/setup-go@v6
      with:
        go-version: 1.27.x
    - run: go test ./...

name: vulnerabilities

on:
  push:
    branches: [main]
  pull_request:
  schedule:
  - cron: 17 5 * * 1 # Advisories also appear while the code does not change.
  workflow_call:

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: actions/setup-go@v6
      with:
        go-version: 1.27.x # As in the release, since the standard library is checked too.
        check-latest: true
    - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

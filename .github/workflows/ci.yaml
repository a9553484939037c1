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

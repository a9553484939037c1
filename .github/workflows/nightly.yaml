name: nightly

on:
  schedule:
  - cron: 23 2 * * *
  workflow_dispatch:

permissions:
  contents: read

jobs:
  second-tier:
    uses: ./.github/workflows/tier.yaml
    with:
      name: nightly

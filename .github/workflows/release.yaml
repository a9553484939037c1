name: release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+*']

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml

  second-tier:
    uses: ./.github/workflows/tier.yaml
    with:
      name: release

  vulnerabilities:
    uses: ./.github/workflows/vulnerabilities.yaml

  publish:
    needs: [ci, second-tier, vulnerabilities]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write # The release and its files.
      packages: write # The image.
    env:
      REGISTRY: ${{ vars.REGISTRY || 'ghcr.io' }}
    steps:
    - uses: actions/checkout@v5
      with:
        fetch-depth: 0
        persist-credentials: false
    - uses: actions/setup-go@v6
      with:
        go-version: 1.27.x
        check-latest: true
        cache: false # Nothing that another run has written goes into a release.
    - name: Log in to the registry
      env:
        USERNAME: ${{ vars.REGISTRY_USER || github.actor }}
        # The workflow's token goes only to GitHub's own registry.
        PASSWORD: ${{ vars.REGISTRY == '' && github.token || secrets.REGISTRY_PASSWORD }}
      run: printenv PASSWORD | docker login "$REGISTRY" --username "$USERNAME" --password-stdin
    - name: Publish the release and the image
      env:
        GITHUB_TOKEN: ${{ github.token }}
        GORELEASER_CURRENT_TAG: ${{ github.ref_name }} # A release candidate can tag the same commit.
        PACKAGE_MAINTAINER: ${{ vars.PACKAGE_MAINTAINER || github.repository_owner }}
        PACKAGE_HOMEPAGE: ${{ github.server_url }}/${{ github.repository }}
      run: IMAGE="$REGISTRY/${GITHUB_REPOSITORY,,}" .ci/tool goreleaser release --clean

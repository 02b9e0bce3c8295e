# A tag builds a draft release and pushes its image. Publishing the draft moves `latest`.
name: release

on:
  push:
    tags: ["v*"]
  release:
    types: [released]

permissions:
  contents: write # the release, a draft that a person publishes
  packages: write # the image

env:
  GOTOOLCHAIN: local

jobs:
  release:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true # a release gets the newest security fixes
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: anchore/sbom-action/download-syft@v0
      - uses: goreleaser/goreleaser-action@v7
        with:
          version: "~> v2.17"
          args: release --clean
        env:
          GITHUB_TOKEN: ${{ github.token }}

  latest:
    if: github.event_name == 'release'
    runs-on: ubuntu-latest
    timeout-minutes: 10
    concurrency: latest
    permissions:
      contents: read
      packages: write
    steps:
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      # The release marked as latest need not be this one, which may patch an older line.
      - run: |
          tag=$(gh api "repos/$GITHUB_REPOSITORY/releases/latest" --jq .tag_name)
          docker buildx imagetools create --tag "$IMAGE:latest" "$IMAGE:${tag#v}"
        env:
          GH_TOKEN: ${{ github.token }}
          IMAGE: ghcr.io/outbox-suite/outbox

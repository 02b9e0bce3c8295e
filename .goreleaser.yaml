# What a release is made of: static programs for three systems, each with its manual
# page and completions, an SBOM for every archive, checksums, and a container image.
# dockers_v2 needs GoReleaser 2.12 or later. The workflows use 2.17.
#
#	goreleaser release --snapshot --clean   # everything but the publishing
version: 2
project_name: outbox

before:
  hooks:
    # The page and the completions are printed by the program, so that they fit it.
    - sh deploy/release/texts.sh build/texts

builds:
  - main: ./cmd/outbox
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    # The names of time zones, for systems that have none: the image, Windows.
    tags: [timetzdata]
    flags: [-trimpath]
    ldflags: [-s -w]
    # The same commit makes the same bytes. The version is the one that Go writes into
    # the program from the tag.
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  - name_template: "{{ .ProjectName }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    format_overrides:
      - goos: windows
        formats: [zip]
    files:
      - LICENSE
      - README.md
      - CHANGELOG.md
      - src: build/texts/man/*
        dst: man
        strip_parent: true
      - src: build/texts/completions/*
        dst: completions
        strip_parent: true
      - src: deploy/systemd/*
        dst: systemd
        strip_parent: true

# By syft, which must be there.
sboms:
  - artifacts: archive
    documents: ["{{ .ArtifactName }}.cdx.json"]
    args: ["$artifact", "--output", "cyclonedx-json=$document"]

checksum:
  name_template: checksums.txt
  algorithm: sha256

dockers_v2:
  - images: [ghcr.io/outbox-suite/outbox]
    # The release workflow moves `latest` when a person publishes the draft.
    tags: ["{{ .Version }}"]
    platforms: [linux/amd64, linux/arm64]
    extra_files: [LICENSE]
    labels:
      org.opencontainers.image.source: https://github.com/outbox-suite/outbox
      org.opencontainers.image.version: "{{ .Version }}"
      org.opencontainers.image.revision: "{{ .FullCommit }}"
      org.opencontainers.image.licenses: Apache-2.0

# CHANGELOG.md is written by people.
changelog:
  disable: true
release:
  draft: true
  prerelease: auto

name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  # The Go that a job names is the Go that it tests.
  GOTOOLCHAIN: local

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # The gate. Its linter cannot read a newer Go, so raise LINT_VERSION in the Makefile with go-version.
  run:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    env:
      OUTBOX_CI_RESULTS: /tmp/outbox-ci
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests build the last release
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache-dependency-path: |
            go.sum
            test/go.sum
            .ci/tools/go.sum
      - uses: mamba-org/setup-micromamba@v3 # .ci/in-docker installs Python, Java, Maven and Node.js with it
      - name: make room for the images and caches
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: .ci/in-docker .ci/run
        timeout-minutes: 75 # before the job's limit, so that the logs are uploaded
      - name: pack the results, which belong to root
        if: failure()
        run: sudo tar --create --file results.tar --directory "$OUTBOX_CI_RESULTS" .
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: results
          path: results.tar

  # What needs no server, and the command, where people run it.
  platforms:
    name: ${{ matrix.os }}, go ${{ matrix.go }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, windows-latest, macos-latest]
        go: ["1.27"]
        include:
          - { os: ubuntu-latest, go: stable }
    env:
      OUTBOX_REQUIRE: sqlite
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: ${{ matrix.go }}
      - run: go build ./...
      - run: go vet ./...
      - run: go vet -C test ./...
      - run: go test ./...
      - run: go run ./examples/quickstart
      - run: go run ./cmd/outbox --help
      - name: a call that must fail
        shell: bash
        run: "! go run ./cmd/outbox no-such-command"
      - run: go run ./cmd/outbox demo
        if: runner.os != 'Windows' # the demo kills a relay with SIGKILL

  # What a release would be made of, but for the publishing.
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: anchore/sbom-action/download-syft@v0
      - uses: goreleaser/goreleaser-action@v7
        with:
          version: "~> v2.17"
          args: check
      - uses: goreleaser/goreleaser-action@v7
        with:
          version: "~> v2.17"
          args: release --snapshot --clean

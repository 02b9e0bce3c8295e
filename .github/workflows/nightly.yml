name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      full:
        description: Use full-size loads. It takes hours.
        type: boolean
        default: false

permissions:
  contents: read

env:
  # The Go that a job names is the Go that it tests.
  GOTOOLCHAIN: local
  OUTBOX_FULL: ${{ inputs.full && '1' || '' }}
  OUTBOX_LONG: "1"

jobs:
  # The long run in four parts, and the steps that run only by name.
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 360 # the most that GitHub allows
    strategy:
      fail-fast: false
      matrix:
        steps: [--shard=1/4, --shard=2/4, --shard=3/4, --shard=4/4, mutants, benchmarks, debezium, java, watermill]
    env:
      OUTBOX_CI_RESULTS: /tmp/outbox-ci
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests build every release
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true # govulncheck also checks the standard library
          cache-dependency-path: |
            go.sum
            test/go.sum
            .ci/tools/go.sum
      - uses: mamba-org/setup-micromamba@v3 # .ci/in-docker installs Python, Java, Maven and Node.js with it
      - name: make room for the images and caches
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: .ci/in-docker .ci/long ${{ matrix.steps }}
        timeout-minutes: ${{ inputs.full && 345 || 120 }} # before the job's limit, so that the logs are uploaded
      - name: pack the results, which belong to root
        if: failure()
        run: sudo tar --create --file results.tar --directory "$OUTBOX_CI_RESULTS" .
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: results-${{ strategy.job-index }}
          path: results.tar

  # Each engine's tests on its official images. An older version gets only the gate's tests.
  official:
    name: ${{ matrix.server }}
    runs-on: ubuntu-latest
    timeout-minutes: 120 # go test must end first, to print what hangs
    strategy:
      fail-fast: false
      matrix:
        include:
          - { server: "postgres:12", package: postgres, older: true }
          - { server: "postgres:15", package: postgres, older: true }
          - { server: "postgres:18", package: postgres }
          - { server: "mysql:8.0", package: mysql, older: true }
          - { server: "mysql:8.4", package: mysql, older: true }
          - { server: "mysql:9.7", package: mysql }
          - { server: "mariadb:10.6", package: mysql, older: true }
          - { server: "mariadb:10.11", package: mysql, older: true }
          - { server: "mariadb:11.8", package: mysql }
    env:
      OUTBOX_TEST_CONTAINERS: ${{ matrix.server }}
      OUTBOX_REQUIRE: ${{ matrix.server }}
      OUTBOX_LONG: ${{ matrix.older && 'gate' || '1' }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - run: go test -count=1 -timeout=100m ./${{ matrix.package }}/integration

  rabbitmq:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    env:
      OUTBOX_IMAGE_RABBITMQ_4: rabbitmq:4
      OUTBOX_REQUIRE: rabbitmq
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - run: go test -count=1 -timeout=50m ./publish/rabbitmq/integration

  # The Dockerfile, with the official image of Go.
  image:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    env:
      OUTBOX_IMAGE_GO: golang:1.27
      OUTBOX_REQUIRE: docker,go-image
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      # Only root can give a folder to the image's user.
      - run: go test -count=1 -timeout=30m -exec "sudo --preserve-env env HOME=$HOME PATH=$PATH" -run '^TestImage$' ./cmd/outbox

  citus:
    runs-on: ubuntu-latest
    timeout-minutes: 75
    env:
      OUTBOX_TEST_CONTAINERS: citus
      OUTBOX_REQUIRE: citus
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - run: go test -count=1 -timeout=60m ./internal/testing/citus ./postgres/integration/citus

name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # The Go that a job names is the Go that it tests.
  GOTOOLCHAIN: local

jobs:
  # All that the gate leaves out.
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade test builds the released program
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache-dependency-path: |
            go.sum
            test/go.sum
            .ci/tools/go.sum
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/in-docker .ci/long

  # Every server's official image on the newest Go, each version alone, and the previous Go on one.
  official:
    name: ${{ matrix.server }}, go ${{ matrix.go }}
    runs-on: ubuntu-latest
    # go test gives each package 50 minutes. It must end first, to print what hangs.
    timeout-minutes: 180
    # These engines have never run on a real server. Once one passes, require it and update docs/engines.md.
    continue-on-error: ${{ startsWith(matrix.server, 'sqlserver') || startsWith(matrix.server, 'oracle') }}
    strategy:
      fail-fast: false
      matrix:
        go: [stable]
        # SQL Server's tests make a database with row versions and one without.
        server:
          - "postgres:12"
          - "postgres:15"
          - "postgres:18"
          - "mysql:8.0"
          - "mysql:8.4"
          - "mysql:9.7"
          - "mariadb:10.6"
          - "mariadb:10.11"
          - "mariadb:11.8"
          - "sqlserver:2019"
          - "sqlserver:2022"
          - "sqlserver:2025"
          - "oracle:21" # the free image that is nearest to 19c
          - "oracle:23"
        include:
          - { go: oldstable, server: "postgres:18" }
    env:
      OUTBOX_TEST_CONTAINERS: ${{ matrix.server }}
      # RabbitMQ also beside MySQL, for test/endtoend.
      OUTBOX_REQUIRE: sqlite,${{ matrix.server }}${{ startsWith(matrix.server, 'postgres') && ',docker,fish,mandoc,pgbouncer,promtool,rabbitmq,redis-server,systemd-analyze,zsh' || matrix.server == 'mysql:9.7' && ',rabbitmq' || '' }}
      OUTBOX_IMAGE_GO: ${{ matrix.server == 'postgres:18' && 'golang:1.26' || '' }}
      OUTBOX_IMAGE_RABBITMQ_4: ${{ (startsWith(matrix.server, 'postgres') || matrix.server == 'mysql:9.7') && 'rabbitmq:4' || '' }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade test builds the released program
      - uses: actions/setup-go@v7
        with:
          go-version: ${{ matrix.go }}
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends fish mandoc pgbouncer prometheus redis-server zsh && sudo systemctl disable --now pgbouncer prometheus redis-server
        if: startsWith(matrix.server, 'postgres')
      - run: make test-all examples

  # This job has never run. Once it passes, require it and update CONTRIBUTING.md.
  citus:
    runs-on: ubuntu-latest
    timeout-minutes: 75
    continue-on-error: true
    env:
      OUTBOX_TEST_CONTAINERS: citus
      OUTBOX_REQUIRE: citus
      OUTBOX_LONG: "1"
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: go test -timeout 60m ./internal/testing/citus ./postgres/integration/citus

  # The conformance suite on one node of each. None has been run yet, so a failure does
  # not fail the workflow. Once one passes, require it and update docs/distributed.md.
  compatible:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    continue-on-error: true
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: CockroachDB
            port: 26257
            server: cockroachdb/cockroach:latest start-single-node --insecure
            dsn: postgres://root@127.0.0.1:26257/defaultdb?sslmode=disable
          - name: YugabyteDB
            port: 5433
            # A sequence cache would break the order of keys.
            server: >-
              yugabytedb/yugabyte:latest bin/yugabyted start --background=false
              --tserver_flags=yb_enable_read_committed_isolation=true,ysql_sequence_cache_minval=1
            dsn: postgres://yugabyte@127.0.0.1:5433/yugabyte?sslmode=disable
          - name: Vitess
            port: 33577 # PORT + 3
            server: >-
              --env PORT=33574 --env KEYSPACES=test --env NUM_SHARDS=1 --env MYSQL_BIND_HOST=0.0.0.0
              vitess/vttestserver:mysql80
            dsn: mysql://root@127.0.0.1:33577/test
    env:
      OUTBOX_DSN: ${{ matrix.dsn }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: docker run --detach --name server --publish 127.0.0.1:${{ matrix.port }}:${{ matrix.port }} ${{ matrix.server }}
      - run: until psql "$OUTBOX_DSN" --command 'SELECT version()'; do sleep 2; done
        if: startsWith(matrix.dsn, 'postgres')
        timeout-minutes: 5
      - run: until mysql --host 127.0.0.1 --port ${{ matrix.port }} --user root --execute 'SHOW TABLES' test; do sleep 2; done
        if: startsWith(matrix.dsn, 'mysql')
        timeout-minutes: 5
      - run: go run ./cmd/outbox conformance
      - run: docker logs --tail 100 server
        if: failure()

# Runs `outbox conformance` on servers that .ci/long cannot install. Once one passes, update the
# README and docs/reference/tested.md or docs/reference/engines/distributed.md.
#
# When timeout stops the command, it still writes a partial report.
name: conformance

on:
  schedule:
    - cron: "47 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # The Go that a job names is the Go that it tests.
  GOTOOLCHAIN: local

jobs:
  sqlserver:
    name: SQL Server ${{ matrix.version }}, snapshots ${{ matrix.snapshots }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        version: ["2019", "2022", "2025"]
        # Both kinds of snapshots are OFF in a new database of SQL Server, and ON in Azure SQL Database.
        snapshots: ["OFF", "ON"]
    env:
      MSSQL_SA_PASSWORD: Conformance-1
      # The server signs its own certificate. The command also accepts one with a negative serial number.
      OUTBOX_DSN: sqlserver://sa:Conformance-1@127.0.0.1:1433?database=shop&trustservercertificate=true
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - name: start the server
        timeout-minutes: 10
        run: |
          image=$(sed -nE 's/^const sqlServerImage = "(.+)"$/\1/p' conformance/containers/engines.go)
          docker run --detach --name server --publish 127.0.0.1:1433:1433 \
            --env ACCEPT_EULA=Y --env MSSQL_SA_PASSWORD "${image}${{ matrix.version }}-latest"
          until [[ $(docker logs server) == *'Recovery is complete.'* ]]; do sleep 2; done
      - name: create a database
        timeout-minutes: 3
        # A server that has just started may still refuse the login.
        run: |
          sql() { docker exec server /opt/mssql-tools18/bin/sqlcmd -b -C -S 127.0.0.1 -U sa -P "$MSSQL_SA_PASSWORD" -Q "$1"; }
          until sql 'CREATE DATABASE shop'; do sleep 2; done
          sql 'ALTER DATABASE shop SET READ_COMMITTED_SNAPSHOT ${{ matrix.snapshots }} WITH ROLLBACK IMMEDIATE'
          sql 'ALTER DATABASE shop SET ALLOW_SNAPSHOT_ISOLATION ${{ matrix.snapshots }}'
      - run: go build ./cmd/outbox
      - run: timeout --foreground --kill-after=5m 90m ./outbox conformance --report report.md
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: sqlserver-${{ matrix.version }}-snapshots-${{ matrix.snapshots }}
          path: report.md
      - run: docker logs --tail 200 server
        if: failure()

  oracle:
    name: Oracle ${{ matrix.version }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        # 19c has no free image, and 21c is the nearest.
        include:
          - { version: "21", image: "gvenzl/oracle-xe:21-slim-faststart", database: XEPDB1 }
          - { version: "23", image: "gvenzl/oracle-free:23-slim-faststart", database: FREEPDB1 }
    env:
      OUTBOX_DSN: oracle://shop:Conformance1@127.0.0.1:1521/${{ matrix.database }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - name: start the server
        timeout-minutes: 10
        run: |
          docker run --detach --name server --publish 127.0.0.1:1521:1521 --env ORACLE_PASSWORD=Conformance1 ${{ matrix.image }}
          until [[ $(docker logs server) == *'DATABASE IS READY TO USE!'* ]]; do sleep 2; done
      # docs/switch/conformance.md explains the two views and --parallel.
      - name: create a user
        run: |
          docker exec --interactive server sqlplus -L -S / as sysdba <<'SQL'
          WHENEVER SQLERROR EXIT FAILURE
          ALTER SESSION SET CONTAINER = ${{ matrix.database }};
          CREATE USER shop IDENTIFIED BY "Conformance1";
          GRANT CREATE SESSION, CREATE TABLE, CREATE SEQUENCE, CREATE PROCEDURE, UNLIMITED TABLESPACE TO shop;
          GRANT SELECT ON V_$MYSTAT TO shop;
          GRANT SELECT ON V_$STATNAME TO shop;
          SQL
      - run: go build ./cmd/outbox
      - run: timeout --foreground --kill-after=5m 90m ./outbox conformance --parallel 2 --report report.md
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: oracle-${{ matrix.version }}
          path: report.md
      - run: docker logs --tail 200 server
        if: failure()

  # One node of each.
  compatible:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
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
          go-version: "1.27"
      - run: docker run --detach --name server --publish 127.0.0.1:${{ matrix.port }}:${{ matrix.port }} ${{ matrix.server }}
      - run: until psql "$OUTBOX_DSN" --command 'SELECT version()'; do sleep 2; done
        if: startsWith(matrix.dsn, 'postgres')
        timeout-minutes: 5
      - run: until mysql --host 127.0.0.1 --port ${{ matrix.port }} --user root --execute 'SHOW TABLES' test; do sleep 2; done
        if: startsWith(matrix.dsn, 'mysql')
        timeout-minutes: 5
      - run: go build ./cmd/outbox
      - run: timeout --foreground --kill-after=5m 90m ./outbox conformance --report report.md
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: ${{ matrix.name }}
          path: report.md
      - run: docker logs --tail 200 server
        if: failure()

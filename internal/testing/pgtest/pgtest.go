// Package pgtest holds helpers that the PostgreSQL tests for pgx and for other drivers share.
package pgtest

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// Engine describes PostgreSQL to the store suite.
var Engine = &storetest.Engine{
	Dialect: postgres.New(),
	Quote:   quote,
	Open:    open,
	Words: []string{
		"{now}", "clock_timestamp()", "{arg}", "$1", "{true}", "true",
		"{uuid}", "md5(random()::text || random()::text)::uuid", // gen_random_uuid needs PostgreSQL 13
	},
	AddSeconds:   "%s + interval '%d seconds'",
	AwaitWaiter:  func(f *storetest.Fixture, holder *sql.Tx) { AwaitBlocked(f, PID(f, holder), 1) },
	RetriesTwin:  true,
	ListsChanges: true,
	TwinReason:   sqlstore.SurfacedTwice,
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// open opens a pool with the driver that the DSN's fragment names, or else with pgx. A test must
// import the drivers that it names.
func open(dsn string) (*sql.DB, error) {
	switch dsn, driver, _ := strings.Cut(dsn, "#"); driver {
	case "pq":
		return sql.Open("postgres", dsn)
	case "pgdriver":
		// The driver's own timeouts of 5 and 10 s would decide verdicts on a busy machine. A test's context bounds a hang.
		dsn = dsns.With(dsn, "read_timeout", "24h", "write_timeout", "24h")
		return sql.Open("pg", dsn)
	default:
		return postgres.Open(dsn)
	}
}

// New returns a fixture without tables. Its schema is dropped when the test ends.
func New(tb testing.TB, dsn string) *storetest.Fixture {
	tb.Helper()
	f := storetest.New(tb, Engine, dsn)
	DropLater(&f)
	return &f
}

// DropLater drops the schema that f names when the test ends.
func DropLater(f *storetest.Fixture) {
	db := f.DB
	f.Cleanup(func() {
		_, err := db.ExecContext(context.Background(), "SET default_transaction_read_only = off; DROP SCHEMA IF EXISTS "+quote(f.Tables.Schema)+" CASCADE")
		if err != nil {
			f.Error(err)
		}
	})
}

// PID returns the process id of a transaction's session.
func PID(f *storetest.Fixture, tx *sql.Tx) (pid int64) {
	f.Helper()
	f.OK(tx.QueryRowContext(f.Context(), "SELECT pg_backend_pid()").Scan(&pid))
	return pid
}

// AwaitBlocked waits until n sessions wait for a lock that pid holds.
func AwaitBlocked(f *storetest.Fixture, pid, n int64) {
	f.Helper()
	f.Await(fmt.Sprintf("%d sessions waiting", n), func() bool {
		return f.Count(`SELECT count(*) FROM pg_stat_activity WHERE $1::int = ANY (pg_blocking_pids(pid))`, pid) == n
	})
}

// Everything runs the fixture's Everything, two rounds that use every parameter, and Wake.
func Everything(f *storetest.Fixture) {
	f.Helper()
	f.Everything()
	f.Clear()
	f.Insert(storetest.Message("below", ""), storetest.Message("skipped", ""), storetest.Message("read", ""))
	Round(f, f.Claim(1, `it's "me", {a}`), dialect.Round{Floors: enginetest.Floors(f.Seq("below")), Skip: f.Refs("skipped")})
	Round(f, f.Claim(1, `it's "me", {a}`), dialect.Round{})
	f.Is("ready", f.ReadyTopics(), "[skipped]")
	f.Clear()
	f.Is("the server is named PostgreSQL", strings.HasPrefix(f.Inspect().Server, "PostgreSQL "), true)
	f.OK(f.Store.(dialect.Waker).Wake(f.Context(), f.DB))
}

// Round reads and settles one message of lane 1.
func Round(f *storetest.Fixture, lease dialect.Lease, r dialect.Round) {
	f.Helper()
	rounder := f.Store.(dialect.Rounder)
	r.Lanes, r.Rows, r.Bytes = []int{0, 1}, 1, 1<<20
	rows, _, err := rounder.ReadRound(f.Context(), f.DB, r)
	f.OK(err)
	f.Is("rows", len(rows), 1)
	settled, err := rounder.SettleRound(f.Context(), f.DB, time.Hour, true, []dialect.Delivered{{Lease: lease, Rows: []dialect.Ref{rows[0].Ref()}}})
	f.OK(err)
	f.Is("settled", settled, "[1]")
}

package postgres_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestMain(m *testing.M) {
	conformance.Child(reopen)
	os.Exit(containers.Main(m))
}

// fixture adds this engine's helpers to the shared fixture.
type fixture struct {
	storetest.Fixture
}

// onEach runs test on every server with a new outbox.
func onEach(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Helper()
	for _, server := range containers.Servers(t, "postgres") {
		t.Run(server.Version, func(t *testing.T) {
			f := unmigrated(t, server.DSN)
			f.Migrate()
			test(t, f)
		})
	}
}

const lanes = storetest.Lanes

// unmigrated returns a fixture without tables.
func unmigrated(tb testing.TB, dsn string) *fixture {
	tb.Helper()
	f := &fixture{storetest.New(tb, engine, dsn)}
	db := f.DB
	tb.Cleanup(func() {
		_, err := db.ExecContext(context.Background(), "SET default_transaction_read_only = off; DROP SCHEMA IF EXISTS "+quote(f.Tables.Schema)+" CASCADE")
		if err != nil {
			tb.Error(err)
		}
	})
	return f
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// in returns a copy of the fixture for a subtest.
func (f *fixture) in(t *testing.T) *fixture {
	g := *f
	g.TB = t
	return &g
}

// blocked waits until n sessions wait for a lock that pid holds.
func (f *fixture) blocked(pid, n int64) {
	f.Helper()
	f.Await(fmt.Sprintf("%d sessions waiting", n), func() bool {
		return f.Count(`SELECT count(*) FROM pg_stat_activity WHERE $1::int = ANY (pg_blocking_pids(pid))`, pid) == n
	})
}

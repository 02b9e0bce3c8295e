package mysql_test

import (
	"context"
	"database/sql"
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
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Migrate()
		test(t, f)
	})
}

// onEachServer runs test on every MySQL and MariaDB server.
func onEachServer(t *testing.T, test func(t *testing.T, server *containers.Server)) {
	t.Helper()
	for _, engine := range []string{"mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range containers.Servers(t, engine) {
				t.Run(server.Version, func(t *testing.T) { test(t, server) })
			}
		})
	}
}

const lanes = storetest.Lanes

// unmigrated returns a fixture without tables.
func unmigrated(tb testing.TB, dsn string) *fixture {
	tb.Helper()
	f := &fixture{storetest.New(tb, engine, dsn)}
	// MySQL before 8.0.24 cannot alter these tables under NO_ZERO_DATE: see alter.
	f.Plain = f.Open(with(without(dsn), "sql_mode", "'STRICT_TRANS_TABLES'"))
	tb.Cleanup(func() {
		_, err := f.Plain.ExecContext(context.Background(), "DROP DATABASE IF EXISTS "+quote(f.Tables.Schema))
		if err != nil {
			tb.Error(err)
		}
	})
	return f
}

// without strips the options from a DSN.
func without(dsn string) string {
	plain, _, _ := strings.Cut(dsn, "?")
	return plain
}

func quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// in returns a copy of the fixture for a subtest.
func (f *fixture) in(t *testing.T) *fixture {
	g := *f
	g.TB = t
	return &g
}

// blocked waits until n sessions of the server wait for a lock.
func (f *fixture) blocked(n int64) {
	f.Helper()
	waiting := `SELECT COUNT(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'`
	if !f.isMariaDB() {
		// MySQL's innodb_trx cannot show a statement that contains a binary id.
		waiting = `SELECT COUNT(DISTINCT requesting_engine_transaction_id) FROM performance_schema.data_lock_waits`
	}
	f.Await(fmt.Sprintf("%d sessions waiting", n), func() bool { return f.Count(waiting) == n })
}

// single opens a pool of one connection.
func (f *fixture) single() *sql.DB {
	f.Helper()
	db := f.Open(f.DSN)
	db.SetMaxOpenConns(1)
	return db
}

// transactionsOf counts the transactions that do begins in a session.
func (f *fixture) transactionsOf(session *sql.DB, do func()) int64 {
	f.Helper()
	begun := func() (n int64) {
		f.OK(session.QueryRowContext(f.Context(), `SHOW SESSION STATUS LIKE 'Com_begin'`).Scan(new(string), &n))
		return n
	}
	before := begun()
	do()
	return begun() - before
}

// These tests run the engine on the stand-in and on every available SQL Server.
package integration_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/standin/tds"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestMain(m *testing.M) { os.Exit(max(enginetest.Main(m, engine), dropDatabases())) }

// A database is created on a server for the tests.
type database struct {
	dsn  string
	rcsi string // READ_COMMITTED_SNAPSHOT: ON or OFF

	// Exactly one of these fields is set.
	server  *containers.Server
	standIn *tds.Server
}

var (
	madeMu sync.Mutex
	made   = map[string][]database{} // by the DSN of the server
	drops  []func() error
)

// databases creates two databases per server, with READ_COMMITTED_SNAPSHOT ON and OFF. They
// are dropped when the tests end, or with their container.
func databases(t *testing.T, server *containers.Server) []database {
	t.Helper()
	madeMu.Lock()
	defer madeMu.Unlock()
	if list, ok := made[server.DSN]; ok {
		return list
	}
	var list []database
	for _, rcsi := range []string{"ON", "OFF"} {
		name := "outbox_test_" + strings.ToLower(rcsi) + "_" + storetest.Random()
		statements := []string{
			"CREATE DATABASE " + quote(name),
			"ALTER DATABASE " + quote(name) + " SET READ_COMMITTED_SNAPSHOT " + rcsi + " WITH ROLLBACK IMMEDIATE",
			"ALTER DATABASE " + quote(name) + " SET ALLOW_SNAPSHOT_ISOLATION ON",
			"ALTER DATABASE " + quote(name) + " SET RECOVERY SIMPLE",
		}
		for _, statement := range statements {
			if err := run(t.Context(), server.DSN, statement); err != nil {
				t.Fatalf("%s: %v", statement, err)
			}
		}
		list = append(list, database{dsn: with(server.DSN, "database", name), rcsi: rcsi, server: server})
		if !server.CanRestart() {
			drops = append(drops, func() error {
				return run(context.Background(), server.DSN, "DROP DATABASE "+quote(name))
			})
		}
	}
	made[server.DSN] = list
	return list
}

func dropDatabases() (status int) {
	for _, drop := range drops {
		if err := drop(); err != nil {
			fmt.Fprintln(os.Stderr, "sqlserver:", err)
			status = 1
		}
	}
	return status
}

// fixture adds this engine's helpers to the shared fixture.
type fixture struct {
	storetest.Fixture
	database
}

// onEach runs test in every database with a new outbox.
func onEach(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Helper()
	onEachDatabase(t, func(t *testing.T, d database) {
		f := unmigrated(t, d)
		f.Migrate()
		test(t, f)
	})
}

// onEachDatabase runs test on the stand-in, and in both databases of every real server.
func onEachDatabase(t *testing.T, test func(t *testing.T, d database)) {
	t.Helper()
	t.Run("StandIn", func(t *testing.T) {
		level.Long(t, "runs on the stand-in, which rewrites each statement")
		test(t, standIn(t))
	})
	t.Run("Server", func(t *testing.T) {
		for _, server := range optin.Servers(t, "sqlserver") {
			for _, d := range databases(t, server) {
				t.Run(server.Version+"/RCSI="+d.rcsi, func(t *testing.T) { test(t, d) })
			}
		}
	})
}

const lanes = storetest.Lanes

// unmigrated returns a fixture without tables.
func unmigrated(tb testing.TB, d database) *fixture {
	tb.Helper()
	f := &fixture{storetest.New(tb, engine, d.dsn), d}
	tb.Cleanup(func() {
		if err := f.drop(); err != nil {
			tb.Error(err)
		}
	})
	return f
}

// drop removes the schema and its tables.
func (f *fixture) drop() error {
	if f.Tables.Schema == "" {
		return nil
	}
	ctx := context.Background()
	store, err := engine.Dialect.Bind(dialect.Tables{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: lanes})
	if err == nil {
		err = sqlroutine.Drop(ctx, storetest.Resolve(store), f.DB)
	}
	if err != nil {
		return err
	}
	rows, err := f.DB.QueryContext(ctx, `SELECT t.name FROM sys.tables AS t WHERE t.schema_id = SCHEMA_ID(@p1)`, f.Tables.Schema)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	var names []string
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return err
		}
		names = append(names, name)
	}
	if err := rows.Err(); err != nil {
		return err
	}
	for _, name := range names {
		if _, err := f.DB.ExecContext(ctx, "DROP TABLE "+quote(f.Tables.Schema)+"."+quote(name)); err != nil {
			return err
		}
	}
	_, err = f.DB.ExecContext(ctx, "DROP SCHEMA IF EXISTS "+quote(f.Tables.Schema))
	return err
}

func quote(name string) string { return "[" + strings.ReplaceAll(name, "]", "]]") + "]" }

// in returns a copy of the fixture for a subtest.
func (f *fixture) in(t *testing.T) *fixture {
	g := *f
	g.TB = t
	return &g
}

// blocked waits until n sessions of the database wait for a lock.
func (f *fixture) blocked(n int64) {
	f.Helper()
	f.Await(fmt.Sprintf("%d sessions waiting", n), func() bool {
		return f.Count(`SELECT COUNT(*) FROM sys.dm_exec_requests AS r WHERE r.database_id = DB_ID() AND r.blocking_session_id <> 0`) == n
	})
}

// run runs one statement on a connection of its own.
func run(ctx context.Context, dsn, statement string) error {
	return enginetest.Exec(ctx, engine, dsn, statement)
}

var with = dsns.With

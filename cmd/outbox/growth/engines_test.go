package growth

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"modernc.org/sqlite"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// statistics is what the database's planner knows about the tables.
type statistics string

const (
	none  statistics = "NoStatistics"
	fresh statistics = "FreshStatistics"
	stale statistics = "StaleStatistics" // of tables that held a few messages
)

// outboxes are the prefixes of the producer, of a consumer, and of the target of a move.
var outboxes = []string{"outbox", "billing", "moved"}

// tables returns those that grow with the messages.
func tables() (names []string) {
	for _, prefix := range outboxes {
		for _, suffix := range []string{"", "_parked", "_done", "_revision", "_inbox", "_audit"} {
			names = append(names, prefix+suffix)
		}
	}
	return names
}

// An engine is a server, or SQLite. It counts reads either by session or by database.
type engine struct {
	dsn string // empty for SQLite
	// gate lists the statistics with which the gate runs. The long run has all.
	gate []statistics
	// freeze and analyze are statements for one table. freeze keeps the server from analyzing it.
	freeze, analyze string
	// leeway is the factor by which the reads for one message may grow. Pages grow with the depth of an index.
	leeway        float64
	sessionReads  func(ctx context.Context, conn *sql.Conn) (int64, error)
	databaseReads func(t *testing.T, db *sql.DB) int64
}

// onEveryEngine leaves out SQL Server and Oracle, whose stand-ins have PostgreSQL's planner.
func onEveryEngine(t *testing.T, test func(*testing.T, engine)) {
	t.Run("sqlite", func(t *testing.T) {
		test(t, engine{analyze: "ANALYZE %s", leeway: 2, sessionReads: sqlitePages})
	})
	postgres := engine{
		gate: []statistics{none}, freeze: "ALTER TABLE %s SET (autovacuum_enabled = off)", analyze: "ANALYZE %s",
		leeway: 1.5, databaseReads: postgresReads,
	}
	mysql := engine{freeze: "ALTER TABLE %s STATS_AUTO_RECALC = 0", analyze: "ANALYZE TABLE %s", leeway: 1.5, sessionReads: mysqlRows}
	for name, e := range map[string]engine{"postgres": postgres, "mysql": mysql, "mariadb": mysql} {
		t.Run(name, func(t *testing.T) {
			for _, server := range optin.Servers(t, name) {
				e.dsn = server.DSN
				t.Run(server.Version, func(t *testing.T) { test(t, e) })
			}
		})
	}
}

// create returns the DSN of a new database.
func (e engine) create(t *testing.T) string {
	if e.dsn == "" {
		return "sqlite:" + filepath.Join(t.TempDir(), "shop.db")
	}
	admin, name := open(t, e.dsn), "growth_"+strings.ToLower(rand.Text()[:10])
	each(t, admin, "CREATE DATABASE %s", name)
	t.Cleanup(func() { each(t, admin, "DROP DATABASE %s", name) })
	return dsns.WithDatabase(e.dsn, name)
}

// open returns a pool of one connection, which lasts until the test ends.
func open(t *testing.T, dsn string) *sql.DB {
	_, db, err := database.Reopen(dsn)
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// each runs a statement for each name. An empty statement does nothing.
func each(t *testing.T, db *sql.DB, statement string, names ...string) {
	t.Helper()
	for _, name := range names {
		if statement == "" {
			return
		}
		if _, err := db.ExecContext(context.Background(), fmt.Sprintf(statement, name)); err != nil {
			t.Fatal(err)
		}
	}
}

func sqlitePages(_ context.Context, conn *sql.Conn) (pages int64, err error) {
	err = conn.Raw(func(raw any) error {
		counters, _ := pool.ConnAs[sqlite.DBStatus](raw)
		for _, op := range []sqlite.DBStatusOp{sqlite.DBStatusCacheHit, sqlite.DBStatusCacheMiss} {
			n, _, err := counters.Status(op, false)
			if err != nil {
				return err
			}
			pages += int64(n)
		}
		return nil
	})
	return pages, err
}

func mysqlRows(ctx context.Context, conn *sql.Conn) (sum int64, err error) {
	err = sqlstore.Each(ctx, conn, func(rows *sql.Rows) error {
		var n int64
		err := rows.Scan(new(string), &n)
		sum += n
		return err
	}, `SHOW SESSION STATUS LIKE 'Handler_read%'`)
	return sum, err
}

// postgresReads counts the live rows that ended sessions have read. A session reports them as it ends. Dead rows do not
// count, since an earlier command has left them. No table is vacuumed, so no scan can do with the index alone.
func postgresReads(t *testing.T, db *sql.DB) (reads int64) {
	const others = `SELECT count(*) FROM pg_stat_activity
		WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()`
	await.NoError(t, "the command's sessions to end", func(ctx context.Context) error {
		var n int
		if err := db.QueryRowContext(ctx, others).Scan(&n); err != nil || n == 0 {
			return err
		}
		return fmt.Errorf("%d are left", n)
	})
	const counters = `SELECT coalesce(sum(seq_tup_read + coalesce(idx_tup_fetch, 0)), 0)::bigint FROM pg_stat_user_tables`
	if err := db.QueryRowContext(t.Context(), counters).Scan(&reads); err != nil {
		t.Fatal(err)
	}
	return reads
}

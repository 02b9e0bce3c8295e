package chain_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

// A site has databases on one engine.
type site struct {
	dialect dialect.Dialect
	dsn     func(name string) string
	open    func(name string) (*sql.DB, error)
	// copy replaces the database to. Without a name to copy from, it leaves that empty. Neither may be in use.
	copy func(from, to string)
	// forgetCounter is a statement that leaves the counter of a producer's done table as a copy of the rows alone does.
	forgetCounter string
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func files(t *testing.T) site {
	t.Helper()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name+".db") }
	return site{
		dialect: sqlite.New(),
		dsn:     func(name string) string { return "sqlite:" + path(name) },
		open:    func(name string) (*sql.DB, error) { return sqlite.Open(path(name)) },
		copy: func(from, to string) {
			if from != "" {
				content, err := os.ReadFile(path(from))
				check(t, err)
				check(t, os.WriteFile(path(to), content, 0o600))
			}
		},
		forgetCounter: "DELETE FROM sqlite_sequence WHERE name = 'outbox_done'",
	}
}

func onServer(t *testing.T, engine, dsn string) site {
	t.Helper()
	s, open := site{dialect: mysql.New(), forgetCounter: "ALTER TABLE outbox_done AUTO_INCREMENT = 1"}, mysql.Open
	if engine == "postgres" {
		s, open = site{dialect: postgres.New(), forgetCounter: "ALTER TABLE outbox_done ALTER pos RESTART"}, postgres.Open
	}
	admin, err := open(dsn)
	check(t, err)
	t.Cleanup(func() { check(t, admin.Close()) })
	exec := func(format string, args ...any) {
		await.NoError(t, format, func(ctx context.Context) error { // a closed session may linger
			_, err := admin.ExecContext(ctx, fmt.Sprintf(format, args...))
			return err
		})
	}
	own := "chain_" + strings.ToLower(rand.Text()[:8]) + "_"
	s.dsn = func(name string) string { return dsns.WithDatabase(dsn, own+name) }
	s.open = func(name string) (*sql.DB, error) { return open(s.dsn(name)) }
	made := make(map[string]bool)
	t.Cleanup(func() {
		for name := range made {
			exec("DROP DATABASE %s", name)
		}
	})
	s.copy = func(from, to string) {
		to = own + to
		exec("DROP DATABASE IF EXISTS %s", to)
		made[to] = true
		if engine == "postgres" && from != "" {
			exec("CREATE DATABASE %s TEMPLATE %s", to, own+from)
			return
		}
		exec("CREATE DATABASE %s", to)
		const columns = `SELECT table_name, GROUP_CONCAT(CONCAT('` + "`', column_name, '`" + `')) FROM information_schema.columns
			WHERE table_schema = ? AND COALESCE(generation_expression, '') = '' GROUP BY table_name`
		if from == "" {
			return
		}
		tx, err := admin.BeginTx(t.Context(), nil)
		check(t, err)
		tables, err := sqlstore.Query(t.Context(), tx, func(c *[2]string) []any { return []any{&c[0], &c[1]} }, columns, own+from)
		check(t, err)
		check(t, tx.Rollback())
		for _, table := range tables {
			exec("CREATE TABLE %s.%s LIKE %s.%[2]s", to, table[0], own+from)
			exec("INSERT INTO %s.%s (%[4]s) SELECT %[4]s FROM %[3]s.%[2]s", to, table[0], own+from, table[1])
		}
	}
	return s
}

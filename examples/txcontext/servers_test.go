package txcontext

import (
	"context"
	"crypto/rand"
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

// onEngines runs a test with a new database on SQLite, and on each server that the tests have.
func onEngines(t *testing.T, cfg outbox.Config, test func(*testing.T, *shop)) {
	run := func(t *testing.T, d dialect.Dialect, open func(string) (*sql.DB, error), dsn string) {
		db, err := open(dsn)
		check(t, err)
		t.Cleanup(func() { _ = db.Close() })
		box, err := outbox.New(db, d, cfg)
		check(t, err)
		test(t, newShop(t, box))
	}
	t.Run("sqlite", func(t *testing.T) {
		run(t, sqlite.New(), sqlite.Open, filepath.Join(t.TempDir(), "shop.db"))
	})
	t.Run("postgres", func(t *testing.T) {
		run(t, postgres.New(), postgres.Open, create(t, "postgres", postgres.Open, " WITH (FORCE)"))
	})
	t.Run("mysql", func(t *testing.T) {
		run(t, mysql.New(), mysql.Open, create(t, "mysql", mysql.Open, ""))
	})
}

// create makes a database that lives as long as the test, and returns its DSN.
func create(t *testing.T, engine string, open func(string) (*sql.DB, error), dropOptions string) string {
	dsn, name := optin.Servers(t, engine)[0].DSN, "txcontext_"+strings.ToLower(rand.Text())
	admin, err := open(dsn)
	check(t, err)
	t.Cleanup(func() { _ = admin.Close() })
	_, err = admin.ExecContext(t.Context(), "CREATE DATABASE "+name)
	check(t, err)
	t.Cleanup(func() {
		_, err := admin.ExecContext(context.Background(), "DROP DATABASE "+name+dropOptions)
		check(t, err)
	})
	return dsns.WithDatabase(dsn, name)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package integration_test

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
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// newBox returns an empty outbox with the prefix billing, in a schema that is dropped after the test.
func newBox(tb testing.TB, engine string) *outbox.Outbox {
	tb.Helper()
	var d dialect.Dialect
	var db *sql.DB
	var err error
	schema := "verify_" + strings.ToLower(rand.Text()[:10])
	drop := "DROP SCHEMA " + schema
	switch engine {
	case "sqlite":
		d, schema = sqlite.New(), ""
		db, err = sqlite.Open(filepath.Join(tb.TempDir(), "outbox.db"))
	case "postgres":
		d, drop = postgres.New(), drop+" CASCADE"
		db, err = postgres.Open(optin.Servers(tb, engine)[0].DSN)
	default:
		d = mysql.New()
		db, err = mysql.Open(optin.Servers(tb, engine)[0].DSN)
	}
	must(tb, err)
	tb.Cleanup(func() { db.Close() })
	box, err := outbox.New(db, d, outbox.Config{Schema: schema, Prefix: "billing"})
	must(tb, err)
	_, err = box.Migrate(tb.Context())
	must(tb, err)
	if schema != "" {
		tb.Cleanup(func() { exec(tb, box, drop) })
	}
	return box
}

func exec(tb testing.TB, box *outbox.Outbox, text string, args ...any) {
	tb.Helper()
	tables := box.Tables()
	text = dialect.Expand(text, tables, func(name string) string { return name })
	_, err := box.DB().ExecContext(context.Background(), text, args...)
	must(tb, err)
}

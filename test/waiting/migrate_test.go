package waiting

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

// onWait is a log that calls a function when the outbox says that it waits.
type onWait func(line string)

func (f onWait) Write(line []byte) (int, error) {
	if strings.Contains(string(line), waitLine) {
		f(string(line))
	}
	return len(line), nil
}

// newOutbox returns an outbox on a pool that has not connected yet.
func newOutbox(t *testing.T, d dialect.Dialect, dsn string, log onWait) *outbox.Outbox {
	t.Helper()
	open := map[string]func(string) (*sql.DB, error){"postgres": postgres.Open, "mysql": mysql.Open, "sqlite": sqlite.Open}
	db, err := open[d.Name()](dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	box, err := outbox.New(db, d, outbox.Config{Logger: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	return box
}

// failsAtOnce checks that WaitForDatabase returns an error with the text want, and does not wait.
func failsAtOnce(t *testing.T, d dialect.Dialect, dsn, want string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	err := newOutbox(t, d, dsn, func(string) { stop() }).WaitForDatabase(ctx)
	if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), want) {
		t.Errorf("WaitForDatabase returned %v and waited: %t, want an error with %q and no wait", err, ctx.Err() != nil, want)
	}
}

func TestWaitBeforeMigrate(t *testing.T) {
	dbtest.Each(t, func(t *testing.T, db dbtest.Database) {
		network, err := proxy.Listen(t.Context(), dsns.Parse(db.DSN).Host)
		if err != nil {
			t.Fatal(err)
		}
		defer network.Close()
		network.Refuse(true)
		box := newOutbox(t, db.Dialect, dsns.WithHost(db.DSN, network.Addr()), func(string) { network.Refuse(false) })
		if _, err := box.Migrate(t.Context()); err == nil {
			t.Fatal("Migrate succeeded while the database was away")
		}
		if err := box.WaitForDatabase(t.Context()); err != nil {
			t.Fatal(err)
		}
		if applied, err := box.Migrate(t.Context()); err != nil || len(applied) == 0 {
			t.Errorf("Migrate returned %v, %v, want the versions that it applied", applied, err)
		}

		failsAtOnce(t, db.Dialect, dsns.WithUser(db.DSN, "nobody", "wrong"), "nobody")
		failsAtOnce(t, db.Dialect, dsns.WithDatabase(db.DSN, "nowhere"), "nowhere")
	})
}

func TestWaitEndsWithItsContext(t *testing.T) {
	for _, d := range []dialect.Dialect{postgres.New(), mysql.New()} {
		ctx, stop := context.WithCancel(t.Context())
		var logged string
		box := newOutbox(t, d, d.Name()+"://app:"+password+"@"+hangsUp(t)+"/shop", func(line string) {
			logged = line
			stop()
		})
		err := box.WaitForDatabase(ctx)
		stop()
		if err == nil || logged == "" || strings.Contains(logged+err.Error(), password) {
			t.Errorf("%s: WaitForDatabase returned %v and logged %q, want an error and a warning without the password", d.Name(), err, logged)
		}
	}
}

func TestNoWaitForAFolder(t *testing.T) {
	failsAtOnce(t, sqlite.New(), filepath.Join(t.TempDir(), "no", "such.db"), "but not its folder")
}

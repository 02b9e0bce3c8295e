package integration_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/move"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestMain(m *testing.M) {
	conformance.Child(open)
	os.Exit(optin.Main(m))
}

func open(dsn string) (dialect.Dialect, *sql.DB, error) {
	switch {
	case filepath.IsAbs(dsn):
		db, err := sqlite.Open(dsn)
		return sqlite.New(), db, err
	case strings.HasPrefix(dsn, "postgres"):
		db, err := postgres.Open(dsn)
		return postgres.New(), db, err
	}
	db, err := mysql.Open(dsn)
	return mysql.New(), db, err
}

var engines = []string{"sqlite", "postgres", "mysql", "mariadb"}

func dsnOf(tb testing.TB, engine string) string {
	tb.Helper()
	if engine == "sqlite" {
		return filepath.Join(tb.TempDir(), "outbox.db")
	}
	return optin.Servers(tb, engine)[0].DSN
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// newBox returns an empty outbox that is dropped after the test.
func newBox(tb testing.TB, engine string) *outbox.Outbox {
	tb.Helper()
	d, db, err := open(dsnOf(tb, engine))
	must(tb, err)
	prefix := "move_" + strings.ToLower(rand.Text()[:10])
	box, err := outbox.New(db, d, outbox.Config{Prefix: prefix})
	must(tb, err)
	_, err = box.Migrate(tb.Context())
	must(tb, err)
	tb.Cleanup(func() {
		defer db.Close()
		if engine != "sqlite" {
			must(tb, sqlroutine.Drop(context.Background(), storetest.Resolve(box.Store()), db))
			exec(tb, box, "DROP TABLE {ready}, {parked}, {done}, {lane}, {inbox}, {meta}, {revision}, {progress}, {audit}, {relay}, {receiver}, {control}")
			must(tb, handle(box).Drop(context.Background()))
		}
	})
	return box
}

func handle(box *outbox.Outbox) dialect.Move { return box.Store().(dialect.Mover).Move(box.DB()) }

func exec(tb testing.TB, box *outbox.Outbox, text string) {
	tb.Helper()
	_, err := box.DB().ExecContext(context.Background(), dialect.Expand(text, box.Tables(), func(name string) string { return name }))
	must(tb, err)
}

func enqueue(ctx context.Context, box *outbox.Outbox, n, size int) error {
	messages := make([]outbox.Message, n)
	for i := range messages {
		messages[i] = outbox.Message{Topic: "t", Type: "t", Key: fmt.Sprint(i), Payload: make([]byte, size)}
	}
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, messages...)
		return err
	})
}

// pair returns a source with three messages, and a target.
func pair(t *testing.T, source, target string) (from, to *outbox.Outbox) {
	from, to = newBox(t, source), newBox(t, target)
	must(t, enqueue(t.Context(), from, 3, 1))
	return from, to
}

// fails runs a move that must fail.
func fails(t *testing.T, from, to *outbox.Outbox, cfg move.Config, want error, text string) {
	t.Helper()
	if _, err := move.Run(t.Context(), from, to, cfg); err == nil || want != nil && !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, want, text)
	}
}

// stopAt runs a move up to a stage.
func stopAt(t *testing.T, from, to *outbox.Outbox, cfg move.Config, stage move.Stage) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cfg.OnProgress = func(p move.Progress) {
		if p.Stage == stage {
			cancel()
		}
	}
	if _, err := move.Run(ctx, from, to, cfg); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "run the move again") {
		t.Fatalf("got %v, want a cancellation with advice to run the move again", err)
	}
}

package sqlhook

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/sqlite"
)

// A caller that finds all connections busy gets the next free connection.
func TestSharesConnections(t *testing.T) {
	path := filepath.Join(t.TempDir(), "outbox.db")
	bubble.Test(t, func(t *testing.T) {
		db, err := sqlite.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		db.SetMaxOpenConns(1)
		tapped := Open(db, Hooks{})
		defer tapped.Close()
		busy, err := tapped.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		go func() { done <- tapped.PingContext(t.Context()) }()
		synctest.Wait()
		busy.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

var errRefused = errors.New("refused")

// A fake is a connector, a connection and a statement. It refuses one kind of call, and returns a typed nil beside the error.
type fake struct {
	driver.Connector
	driver.Stmt
	refuses string
	open    int // rows and transactions
}

// A handle is a result, rows or a transaction.
type handle struct {
	driver.Result
	driver.Rows
	driver.Tx
	of *fake
}

func (h *handle) Close() error    { h.of.open--; return nil }
func (h *handle) Rollback() error { return h.Close() }

func (f *fake) answer(kind string) (*handle, error) {
	if f.refuses == kind {
		return nil, errRefused
	}
	f.open++
	return &handle{of: f}, nil
}

func (f *fake) Connect(context.Context) (driver.Conn, error) { return f, nil }
func (f *fake) Close() error                                 { _ = f.open; return nil } // panics if f is nil
func (f *fake) NumInput() int                                { return -1 }
func (f *fake) Begin() (driver.Tx, error)                    { return f.answer("begin") }
func (f *fake) Exec([]driver.Value) (driver.Result, error)   { return f.answer("exec") }
func (f *fake) Query([]driver.Value) (driver.Rows, error)    { return f.answer("query") }

func (f *fake) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	return f.answer("query")
}

func (f *fake) Prepare(string) (driver.Stmt, error) {
	if f.refuses == "prepare" {
		return (*fake)(nil), errRefused
	}
	return f, nil
}

func (f *fake) tap(t *testing.T, h Hooks) *sql.DB {
	t.Helper()
	db := sql.OpenDB(f)
	tapped := Open(db, h)
	t.Cleanup(func() { _ = errors.Join(tapped.Close(), db.Close()) })
	return tapped
}

// calls maps a kind of call, with an optional variant, to a function that makes it.
var calls = map[string]func(context.Context, *sql.DB) error{
	"begin": func(ctx context.Context, db *sql.DB) error {
		_, err := db.BeginTx(ctx, nil)
		return err
	},
	"exec": func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, "")
		return err
	},
	"query":          func(ctx context.Context, db *sql.DB) error { return db.QueryRowContext(ctx, "").Err() },
	"query/prepared": queryPrepared,
	"prepare":        queryPrepared,
}

func queryPrepared(ctx context.Context, db *sql.DB) error {
	stmt, err := db.PrepareContext(ctx, "")
	if err != nil {
		return err
	}
	defer stmt.Close()
	return stmt.QueryRowContext(ctx).Err()
}

func TestIgnoresTypedNils(t *testing.T) {
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			kind, _, _ := strings.Cut(name, "/")
			db := (&fake{refuses: kind}).tap(t, Hooks{})
			if err := call(t.Context(), db); !errors.Is(err, errRefused) {
				t.Errorf("got %v, want the driver's error", err)
			}
		})
	}
}

func TestReleasesWhatAHookFails(t *testing.T) {
	for _, name := range []string{"begin", "query", "query/prepared"} {
		f := new(fake)
		db := f.tap(t, Hooks{After: func(Statement, error) error { return errRefused }})
		if err := calls[name](t.Context(), db); !errors.Is(err, errRefused) || f.open != 0 {
			t.Errorf("%s: got %v with %d left open, want the hook's error and none", name, err, f.open)
		}
	}
}

func TestPanicFailsTheStatement(t *testing.T) {
	db := new(fake).tap(t, Hooks{Before: func(s Statement) error {
		if s.Kind == "query" {
			panic("boom")
		}
		return nil
	}})
	tx, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	err = tx.QueryRowContext(t.Context(), "").Err()
	if err == nil || !strings.Contains(err.Error(), "boom") || !strings.Contains(err.Error(), t.Name()) {
		t.Errorf("got %v, want the panic and its stack", err)
	}
	if err := tx.Rollback(); err != nil {
		t.Error(err)
	}
	if n := db.Stats().OpenConnections; n != 0 {
		t.Errorf("%d connections stay open, want none", n)
	}
}

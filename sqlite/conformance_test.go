package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/costtest"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestConformance(t *testing.T) {
	long.Skip(t)
	folder := t.TempDir()
	at := func(target *conformance.Target, path string) {
		target.Open = func(context.Context) (*sql.DB, error) { return sqlite.Open(path) }
		target.Source = path
		target.Restore = func(ctx context.Context, _ dialect.Tables) (*conformance.Copy, error) {
			copied := path + ".copy"
			db, err := sqlite.Open(path)
			if err != nil {
				return nil, err
			}
			_, err = db.ExecContext(ctx, "VACUUM INTO ?", copied)
			return &conformance.Copy{
				Open:   func(context.Context) (*sql.DB, error) { return sqlite.Open(copied) },
				Remove: func(context.Context) error { return os.Remove(copied) },
			}, errors.Join(err, db.Close())
		}
	}
	target := conformance.Target{
		Dialect: sqlite.New(),
		// Each scenario gets its own file, because writers of one file wait for each other.
		Place: func(_ context.Context, own *conformance.Target, suffix string) (func(context.Context) error, error) {
			at(own, filepath.Join(folder, suffix+".db"))
			return func(context.Context) error { return nil }, nil
		},
	}
	at(&target, filepath.Join(folder, "outbox.db"))
	conformance.Run(t, target)
}

// TestWasteIsFound checks that the cost scenarios fail on a store that reads too many rows.
func TestWasteIsFound(t *testing.T) {
	long.Skip(t)
	path := filepath.Join(t.TempDir(), "outbox.db")
	target := conformance.Target{Dialect: sqlite.New(), Open: func(context.Context) (*sql.DB, error) { return sqlite.Open(path) }}
	costtest.Run(t, target, sqlite.Quote)
}

// Package filetarget describes SQLite to the conformance suite, which package sqlite's own tests do not link.
package filetarget

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/sqlite"
)

// New returns a target whose files are in folder.
func New(folder string, open func(path string) (*sql.DB, error)) conformance.Target {
	at := func(target *conformance.Target, path string) {
		target.Open = func(context.Context) (*sql.DB, error) { return open(path) }
		target.Source = path
		target.Restore = func(ctx context.Context, _ dialect.Tables) (*conformance.Copy, error) {
			copied := path + ".copy"
			db, err := open(path)
			if err != nil {
				return nil, err
			}
			_, err = db.ExecContext(ctx, "VACUUM INTO ?", copied)
			return &conformance.Copy{
				Open:   func(context.Context) (*sql.DB, error) { return open(copied) },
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
	return target
}

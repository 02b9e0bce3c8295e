// Package backuptest turns a SQLite database back while it is in use. Its functions are hooks for sourcetest.
package backuptest

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"

	"github.com/google/uuid"
	driver "modernc.org/sqlite"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/sqlite"
)

// Outbox returns an outbox on a new database in dir. It has no tables yet.
func Outbox(_ context.Context, dir string) (*outbox.Outbox, error) {
	db, err := sqlite.Open(filepath.Join(dir, "outbox.db"))
	if err != nil {
		return nil, err
	}
	return outbox.New(db, sqlite.New(), outbox.Config{})
}

// Backup copies the outbox's database to a file beside it. It returns a function that restores the copy in one transaction.
func Backup(ctx context.Context, o *outbox.Outbox) (func(context.Context) error, error) {
	var file string
	err := o.DB().QueryRowContext(ctx, "SELECT file FROM pragma_database_list WHERE name = 'main'").Scan(&file)
	if err != nil {
		return nil, err
	}
	backup := file + "." + uuid.NewString()
	_, err = o.DB().ExecContext(ctx, "VACUUM INTO ?", backup)
	return func(ctx context.Context) error { return restore(ctx, file, backup) }, err
}

type restorer interface {
	NewRestore(from string) (*driver.Backup, error)
}

func restore(ctx context.Context, file, backup string) error {
	db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(600000)")
	if err != nil {
		return err
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return errors.Join(err, db.Close())
	}
	err = conn.Raw(func(raw any) error {
		copying, err := raw.(restorer).NewRestore(backup)
		if err != nil {
			return err
		}
		const allPages = -1
		_, err = copying.Step(allPages)
		return errors.Join(err, copying.Finish())
	})
	return errors.Join(err, conn.Close(), db.Close())
}

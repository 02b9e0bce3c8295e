package mattn_test

import (
	"database/sql"
	"errors"
	"testing"

	"gorm.io/driver/sqlite"
	"gorm.io/gorm"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/sqlitetest"
	"github.com/outbox-suite/outbox/test/sqlitedrivers"
)

func TestGORM(t *testing.T) {
	for _, prepare := range []bool{false, true} {
		var db *gorm.DB // the last one opened
		open := func(path string) (*sql.DB, error) {
			dsn, err := sqlitedrivers.Driver("gorm.io/driver/sqlite").DSN(path)
			if err != nil {
				return nil, err
			}
			db, err = gorm.Open(sqlite.Open(dsn), &gorm.Config{PrepareStmt: prepare, TranslateError: true})
			if err != nil {
				return nil, err
			}
			return db.DB()
		}
		f := sqlitetest.Unmigrated(t, open)
		box, err := outbox.New(f.DB, f.Engine.Dialect, outbox.Config{})
		f.OK(err)
		enqueue := func(tx *gorm.DB) error {
			_, err := box.Enqueue(t.Context(), tx.Statement.ConnPool.(outbox.Tx), outbox.Message{ID: [16]byte{1}, Topic: "notes", Type: "note.created"})
			return err
		}
		f.Is("ErrNotReady", errors.Is(db.Transaction(enqueue), outbox.ErrNotReady), true)
		f.Migrate()
		f.Is("warnings", f.Inspect().Warnings, "[]")
		f.OK(db.Transaction(enqueue))
		f.Is("ErrDuplicateID", errors.Is(db.Transaction(enqueue), outbox.ErrDuplicateID), true)
		sqlitedrivers.BusyWriters(t, open)
	}
}

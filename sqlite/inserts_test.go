package sqlite_test

import (
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/sqlite"
)

// Either call at a service's start lets its inserts run prepared, also on a pool of one connection.
func TestInsertsCompileOnce(t *testing.T) {
	for _, start := range []string{"Migrate", "Inspect"} {
		t.Run(start, func(t *testing.T) {
			f := fresh(t, 1)
			db, inserts := f.watchInserts()
			store := bind(t, f.Tables)
			if start == "Migrate" {
				f.must2(store.Migrate(f.Context(), db))
			} else {
				f.must2(store.Inspect(f.Context(), db))
			}
			ready, later := f.message("a"), f.message("b")
			later.Delay = time.Hour
			f.OK(f.commit(store, db, ready))
			f.OK(f.commit(store, db, later))
			f.Is("which inserts were prepared", *inserts, "[true true]")

			// After some errors, SQLite has rolled back, and a second try would commit on its own.
			f.Is("the class of a duplicate", sqlite.Dialect{}.Classify(f.commit(store, db, ready)), dialect.Duplicate)
			f.Is("inserts", len(*inserts), 3)
		})
	}
}

// An ORM may have its own pool for the same file.
func TestInsertThroughAnotherPool(t *testing.T) {
	f := fresh(t, 1)
	f.must2(f.Store.Inspect(f.Context(), f.DB))
	other, inserts := f.watchInserts()
	f.OK(f.commit(f.Store, other, f.message("a")))
	f.Is("which inserts were prepared", *inserts, "[false]")
	f.Is("messages", len(f.ready(0)), 1)
}

func TestInsertAfterTheCommit(t *testing.T) {
	f := fresh(t, 1)
	f.must2(f.Store.Inspect(f.Context(), f.DB))
	tx, err := f.DB.BeginTx(f.Context(), nil)
	f.OK(err)
	f.OK(f.Store.Insert(f.Context(), tx, []dialect.Message{f.message("a")}))
	f.OK(tx.Commit())
	if err := f.Store.Insert(f.Context(), tx, []dialect.Message{f.message("b")}); !errors.Is(err, sql.ErrTxDone) {
		t.Errorf("Insert returned %v, want sql.ErrTxDone", err)
	}
}

// watchInserts returns a new pool of one connection, and a list that says for each insert of a message whether it was prepared.
func (f *fixture) watchInserts() (db *sql.DB, prepared *[]bool) {
	prepared = new([]bool)
	db = sqlhook.Open(open(f.TB, f.DSN), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		if strings.Contains(s.SQL, "INSERT") && len(s.Args) > 8 {
			*prepared = append(*prepared, s.Prepared)
		}
		return nil
	}})
	f.Cleanup(func() { f.OK(db.Close()) })
	db.SetMaxOpenConns(1)
	return db, prepared
}

// commit inserts a message in a transaction of its own, and returns the error of Insert.
func (f *fixture) commit(store dialect.Store, db *sql.DB, m dialect.Message) error {
	tx, err := db.BeginTx(f.Context(), nil)
	f.OK(err)
	if err := store.Insert(f.Context(), tx, []dialect.Message{m}); err != nil {
		f.OK(tx.Rollback())
		return err
	}
	return tx.Commit()
}

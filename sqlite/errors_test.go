package sqlite_test

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestClassifyValues(t *testing.T) {
	storetest.Values{
		dialect.Other:     {errors.New("no such table: not from SQLite")},
		dialect.Missing:   {schemaError{}},
		dialect.Transient: {driver.ErrBadConn},
	}.Check(t, sqlite.New())
}

// TestClassify provokes the driver's real errors.
func TestClassify(t *testing.T) {
	type fixture = storetest.Fixture
	f := newFixture(t)
	f.Migrate()
	f.Insert(storetest.Message("ready", ""))
	uri, err := sqlite.DSN(f.DSN)
	f.OK(err)
	impatient := openDSN(t, f.DSN+"?_txlock=immediate")
	runs, locked := storetest.Runs, storetest.Locked
	const write = `UPDATE {meta} SET purge_at = purge_at + 1`
	exec := func(db *sql.DB, text string) error {
		_, err := db.ExecContext(t.Context(), f.SQL(text))
		return err
	}
	on := func(db *sql.DB, text string) storetest.Cause { return func(*fixture) error { return exec(db, text) } }
	extend := func(ctx context.Context, db *sql.DB) error {
		_, err := f.Store.Extend(ctx, db, dialect.Lease{}, time.Minute)
		return err
	}
	f.CheckClasses(storetest.Causes{
		dialect.Other: {
			"NotNull":      runs(`UPDATE {ready} SET topic = NULL`),
			"StrictType":   runs(`UPDATE {ready} SET id = 'sixteen letters!'`),
			"NotADatabase": on(open(t, noDatabase(t)), `SELECT 1`),
		},
		dialect.Duplicate: {"RowID": runs(`INSERT INTO {lane} (lane) VALUES (0)`)},
		dialect.Missing: {
			"NoColumnToInsert": runs(`INSERT INTO {ready} (nowhere) VALUES (1)`),
			"NoOutbox": func(f *fixture) error {
				_, err := bind(f, dialect.Tables{Prefix: "other", Lanes: 1}).Poll(f.Context(), f.DB, owner, 1)
				return err
			},
		},
		dialect.Conflict: {
			"Busy":        locked(func(f *fixture) error { return extend(f.Context(), impatient) }),
			"BusyAtBegin": locked(func(f *fixture) error { _, err := impatient.BeginTx(f.Context(), nil); return err }),
			"Snapshot": func(f *fixture) error {
				tx, err := f.DB.BeginTx(f.Context(), &sql.TxOptions{ReadOnly: true}) // BEGIN DEFERRED
				f.OK(err)
				defer tx.Rollback()
				f.OK(tx.QueryRowContext(f.Context(), f.SQL(`SELECT count(*) FROM {lane}`)).Scan(new(int)))
				f.OK(exec(impatient, write))
				_, err = tx.ExecContext(f.Context(), f.SQL(write))
				return err
			},
		},
		dialect.ReadOnly: {"QueryOnly": on(openDSN(t, f.DSN+"?_query_only=1"), write), "ModeRO": on(openDSN(t, uri+"&mode=ro"), write)},
		dialect.Transient: {
			"NoDirectory": on(open(t, filepath.Join(t.TempDir(), "none", "a.db")), `SELECT 1`),
			"Full": func(f *fixture) error {
				db := f.Open(f.DSN)
				db.SetMaxOpenConns(1)
				f.OK(exec(db, `PRAGMA max_page_count = 1`)) // forbids growth
				return exec(db, `INSERT INTO {inbox} (consumer, message_id) VALUES ('c', hex(zeroblob(1000000)))`)
			},
		},
		dialect.OutcomeUnknown: {
			"Cancelled": func(f *fixture) error {
				ctx, cancel := context.WithCancel(f.Context())
				cancel()
				return extend(ctx, f.DB)
			},
			"DeadlineBehindWriter": locked(func(f *fixture) error {
				ctx, cancel := context.WithTimeout(f.Context(), 20*time.Millisecond)
				defer cancel()
				return extend(ctx, f.Plain)
			}),
			"Interrupted": func(f *fixture) error {
				ctx, cancel := context.WithCancel(f.Context())
				defer cancel()
				done := make(chan error, 1)
				go func() {
					_, err := f.DB.ExecContext(ctx, f.SQL(endlessSQL))
					done <- err
				}()
				// SQLite forgets an interrupt that comes before the statement has begun.
				f.Await("the statement to take the lock", func() bool { return exec(impatient, write) != nil })
				cancel()
				return <-done
			},
		},
	})
}

// endlessSQL holds the write lock until it is interrupted.
const endlessSQL = `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) UPDATE {meta} SET purge_at = (SELECT count(*) FROM n)`

// txDB lets a test read in a transaction.
type txDB struct{ *sql.Tx }

func (txDB) BeginTx(context.Context, *sql.TxOptions) (*sql.Tx, error) {
	return nil, errors.New("it is a transaction")
}

// noDatabase returns the path of a text file.
func noDatabase(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "no.db")
	if err := os.WriteFile(path, bytes.Repeat([]byte("longer than a header "), 9), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// schemaError is the driver's error for a missing table while another connection runs DDL.
type schemaError struct{}

func (schemaError) Code() int     { return 17 }
func (schemaError) Error() string { return "database schema has changed: no such table: t (17)" }

package storetest

import (
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
)

// Go runs do in a goroutine. The channel receives its error.
func Go(do func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- do() }()
	return done
}

// GoMigrate starts Migrate. The channel receives its error.
func (f *Fixture) GoMigrate() <-chan error {
	return Go(func() error { _, err := f.Store.Migrate(f.Context(), f.DB); return err })
}

// ExecIn runs a statement in a transaction, a session or a pool.
func (f *Fixture) ExecIn(db execer, text string, args ...any) {
	f.Helper()
	if _, err := db.ExecContext(f.Context(), f.SQL(text), f.args(args...)...); err != nil {
		f.Fatalf("%s: %v", text, err)
	}
}

// Snapshot starts a transaction at REPEATABLE READ that has read a table. It rolls back when the
// test ends.
func (f *Fixture) Snapshot(table string) *sql.Tx {
	f.Helper()
	tx, err := f.DB.BeginTx(f.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	f.OK(err)
	f.Cleanup(func() { _ = tx.Rollback() })
	f.query(tx, `SELECT COUNT(*) FROM `+table)
	return tx
}

// Single opens a pool of one connection, with further DSN options.
func (f *Fixture) Single(options ...string) *sql.DB {
	f.Helper()
	db := f.Open(dsns.With(f.DSN, options...))
	db.SetMaxOpenConns(1)
	return db
}

// Ready reads the ready rows of a lane.
func (f *Fixture) Ready(lane int, after int64, limit dialect.Limit) []dialect.Row {
	f.Helper()
	rows, err := f.Store.Ready(f.Context(), f.DB, lane, after, limit)
	f.OK(err)
	return rows
}

// RefsOf returns the refs of rows.
func RefsOf(rows []dialect.Row) (refs []dialect.Ref) {
	for i := range rows {
		refs = append(refs, rows[i].Ref())
	}
	return refs
}

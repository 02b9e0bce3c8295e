package conformance

import (
	"context"
	"database/sql"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/backoff"
)

// rows counts the rows of all tables as tx sees them.
func (t *trial) rows(tx *sql.Tx) (all int) {
	for _, table := range tableNames(t.box) {
		var n int
		t.must(tx.QueryRowContext(t.ctx, "SELECT COUNT(*) FROM "+table).Scan(&n), "read in the snapshot")
		all += n
	}
	return all
}

// openSnapshot holds a snapshot open until end is called, as a report or backup does.
func (t *trial) openSnapshot() (end func()) {
	db := t.open()
	// Try Serializable last: on some engines it blocks writers.
	for _, level := range []sql.IsolationLevel{sql.LevelSnapshot, sql.LevelRepeatableRead, sql.LevelDefault, sql.LevelSerializable} {
		tx, err := t.beginAt(db, level)
		if err != nil {
			continue
		}
		// A server may refuse the level only at the first read.
		if err := tx.QueryRowContext(t.ctx, "SELECT COUNT(*) FROM "+tableNames(t.box)[0]).Scan(new(int64)); err != nil {
			_ = tx.Rollback()
			continue
		}
		before := t.rows(tx)
		sees := func() bool { return t.rows(tx) != before }
		// A true snapshot does not see later writes.
		t.enqueue("later", 1)
		if sees() {
			_ = tx.Rollback()
			t.drainOnce(t.db)
			continue
		}
		t.drainOnce(t.db)
		stop := t.keepAwake(tx)
		t.onCleanup(func() { // an open snapshot would block dropping the tables
			stop()
			_ = tx.Rollback()
		})
		return func() {
			stop()
			if sees() {
				t.error("the snapshot was lost meanwhile")
			}
			_ = tx.Rollback()
		}
	}
	t.fail("the engine offers no isolation level that keeps a snapshot")
	return nil
}

// beginAt begins a reader's transaction. Some drivers refuse ReadOnly, and some accept an isolation
// level only through an SQL statement.
func (t *trial) beginAt(db *sql.DB, level sql.IsolationLevel) (*sql.Tx, error) {
	tx, err := db.BeginTx(t.ctx, &sql.TxOptions{Isolation: level, ReadOnly: true})
	if err != nil {
		tx, err = db.BeginTx(t.ctx, &sql.TxOptions{Isolation: level})
	}
	if err == nil || level != sql.LevelSerializable {
		return tx, err
	}
	tx, err = db.BeginTx(t.ctx, nil)
	if err != nil {
		return nil, err
	}
	if _, err := tx.ExecContext(t.ctx, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"); err != nil {
		_ = tx.Rollback()
		return nil, err
	}
	return tx, nil
}

// keepAwake reads a row in tx every few seconds until stopped, since a server may end
// an idle session.
func (t *trial) keepAwake(tx *sql.Tx) (stop func()) {
	before, suffix, after := t.metaTable()
	ctx, cancel := context.WithCancel(t.ctx)
	var reader sync.WaitGroup
	reader.Go(func() {
		for backoff.Sleep(ctx, 5*time.Second) {
			// A broken session is detected at the end. Canceling this query would end the snapshot.
			_ = tx.QueryRowContext(context.WithoutCancel(ctx), "SELECT COUNT(*) FROM "+before+suffix+after).Scan(new(int))
		}
	})
	return func() {
		cancel()
		reader.Wait()
	}
}

package conformance

import (
	"context"
	"database/sql"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// rows counts the rows of all tables as tx sees them.
func (t *trial) rows(tx *sql.Tx) (all int, err error) {
	for _, table := range tableNames(t.box) {
		var n int
		if _, err := sqlstore.QueryRow(t.ctx, tx, []any{&n}, "SELECT COUNT(*) FROM "+table); err != nil {
			return 0, err
		}
		all += n
	}
	return all, nil
}

// readAt begins a transaction and counts the rows in it. The transaction is nil if the level is refused.
func (t *trial) readAt(db *sql.DB, level sql.IsolationLevel) (tx *sql.Tx, rows int) {
	var err error
	// A server may refuse a snapshot of tables that are only seconds old, as a conflict.
	t.await("a snapshot of the new tables", func() bool {
		tx, err = t.beginAt(db, level)
		if err != nil {
			return true
		}
		rows, err = t.rows(tx)
		if err == nil {
			return true
		}
		_ = tx.Rollback()
		if level == sql.LevelSnapshot && !t.mayPass(err) {
			// The driver knows this level, so the server's others lock instead of keeping a snapshot.
			t.skip(gap("the database refuses a snapshot: "+err.Error(), "turn ALLOW_SNAPSHOT_ISOLATION on, or what allows snapshots on this server"))
		}
		return classOf(t.target.Dialect, err) != dialect.Conflict
	})
	if unserved(t.target.Dialect, err) {
		t.inconclusive("open a snapshot: %v", err)
	}
	if err != nil {
		return nil, 0
	}
	return tx, rows
}

// openSnapshot holds a snapshot open until end is called, as a report or backup does. It skips the
// scenario if the database keeps no snapshots.
func (t *trial) openSnapshot() (end func()) {
	db := t.open()
	// Try Serializable last: on some engines it blocks writers.
	for _, level := range []sql.IsolationLevel{sql.LevelSnapshot, sql.LevelRepeatableRead, sql.LevelDefault, sql.LevelSerializable} {
		tx, before := t.readAt(db, level)
		if tx == nil {
			continue
		}
		t.onCleanup(func() { _ = tx.Rollback() })
		if level == sql.LevelSerializable && !t.othersMayWrite() {
			break
		}
		if t.target.Dialect.Capabilities().SingleWriter && t.writeLocked() {
			t.skip(gap("the driver's read-only transactions take the write lock", byHand("polls beside an open snapshot")))
		}
		sees := func() bool {
			now, err := t.rows(tx)
			t.must(err, "read in the snapshot")
			return now != before
		}
		// A true snapshot does not see later writes.
		t.enqueue("later", 1)
		if sees() {
			_ = tx.Rollback()
			t.drainOnce(t.db)
			continue
		}
		t.drainOnce(t.db)
		stop := t.keepAwake(tx)
		t.onCleanup(stop)
		return func() {
			stop()
			if sees() {
				t.error("the snapshot was lost meanwhile")
			}
			_ = tx.Rollback()
		}
	}
	t.skip(gap("no isolation level keeps a snapshot and lets others write", "allow snapshots on the server, and run again while it is idle"))
	return nil
}

// writeLocked reports whether a lock keeps a transaction from beginning.
func (t *trial) writeLocked() bool {
	tx, err := t.db.BeginTx(t.ctx, nil)
	if err != nil {
		return classOf(t.target.Dialect, err) == dialect.Conflict
	}
	_ = tx.Rollback()
	return false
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
			_, _ = sqlstore.QueryRow(context.WithoutCancel(ctx), tx, []any{new(int)}, "SELECT COUNT(*) FROM "+before+suffix+after)
		}
	})
	return func() {
		cancel()
		reader.Wait()
	}
}

package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/sqlite/internal/code"
)

// lock waits for the store's earlier write transactions. unlock admits the next.
func (s *store) lock(ctx context.Context) error {
	select {
	case s.writing <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *store) unlock() { <-s.writing }

// write runs f in a transaction, which commits when f returns nil. The first
// statement of f must be a write.
//
// SQLite rolls back the transaction when a write is interrupted, and later statements would
// commit on their own. So f must return at the first error.
func (s *store) write(ctx context.Context, db dialect.DB, f func(tx *sql.Tx) error) error {
	if err := s.lock(ctx); err != nil {
		return err
	}
	defer s.unlock()
	return hint(s.transaction(ctx, db, f))
}

// transaction is like [store.write], for a caller that already holds the store's lock.
func (s *store) transaction(ctx context.Context, db dialect.DB, f func(tx *sql.Tx) error) error {
	conn, release, err := sqlstore.Pin(ctx, db)
	if err != nil {
		return err
	}
	defer release()
	tx, err := begin(ctx, db, conn)
	if err != nil {
		return ended(ctx, err)
	}
	defer rollback(tx)
	if err := f(tx); err != nil {
		return ended(ctx, err)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	err = tx.Commit()
	if conn != nil && resultCode(err) != code.OK {
		rollbackOn(ctx, conn) // glebarez's driver keeps the transaction and its lock
	}
	return ended(ctx, err)
}

// attemptTimeout is how long one attempt waits for the write lock. SQLite backs off from 1 ms to
// 100 ms, so a long waiter rarely wins against busy writers. The store therefore restarts its wait,
// which costs three cheap statements per write. Beside busy producers, this drains about four times as
// fast. Shorter waits slow producers down.
const attemptTimeout = 50 * time.Millisecond

// begin starts a write transaction on conn, which [sqlstore.Pin] took from db. It waits up to the
// connection's busy_timeout, which it restores before returning.
func begin(ctx context.Context, db dialect.DB, conn *sql.Conn) (*sql.Tx, error) {
	if conn == nil { // a custom DB begins in its own way
		return db.BeginTx(ctx, nil)
	}
	patience, err := busyTimeoutOf(ctx, conn)
	if err != nil {
		return nil, err
	}
	if patience <= attemptTimeout {
		return conn.BeginTx(ctx, nil)
	}
	patient, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	// If the transaction's context ended, database/sql could close conn while it is in use
	// here, which causes a nil dereference with some drivers. So ctx is checked between
	// attempts, and later statements use it.
	ask := func() (*sql.Tx, error) { return conn.BeginTx(context.WithoutCancel(ctx), nil) }
	var tx *sql.Tx
	err = setBusyTimeout(ctx, conn, attemptTimeout) // may take effect even if it fails
	if err == nil {
		tx, err = ask()
	}
	// An attempt may overrun its timeout, or fail at once.
	for left := patience - attemptTimeout; left > 0 && patient.Err() == nil && (Dialect{}).Classify(err) == dialect.Conflict; left -= attemptTimeout {
		if left < attemptTimeout {
			err = setBusyTimeout(ctx, conn, left)
			if err != nil {
				break
			}
		}
		tx, err = ask()
	}
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	if failed := setBusyTimeout(context.WithoutCancel(ctx), conn, patience); failed != nil {
		if err == nil {
			rollback(tx)
		}
		pool.Discard(conn) // its short timeout would fail the application's transactions
		return nil, errors.Join(err, failed)
	}
	return tx, err
}

// busyTimeoutOf returns how long a connection waits for other writers.
func busyTimeoutOf(ctx context.Context, conn *sql.Conn) (time.Duration, error) {
	var ms int64
	err := conn.QueryRowContext(ctx, "PRAGMA busy_timeout").Scan(&ms)
	return time.Duration(ms) * time.Millisecond, err
}

// setBusyTimeout sets how long a connection waits for other writers.
func setBusyTimeout(ctx context.Context, conn *sql.Conn, patience time.Duration) error {
	_, err := conn.ExecContext(ctx, "PRAGMA busy_timeout = "+strconv.FormatInt(patience.Milliseconds(), 10))
	return err
}

// rollback ends a transaction, unless it has ended already.
func rollback(tx *sql.Tx) { _ = tx.Rollback() }

// rollbackOn ends a transaction that database/sql does not know of, if there is one.
func rollbackOn(ctx context.Context, conn *sql.Conn) {
	_, err := conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK")
	if err != nil && resultCode(err) != code.Error { // that code means that there is none
		pool.Discard(conn) // its open transaction would fail the application's
	}
}

// ended reports ctx's error if ctx ended the transaction or a statement. ncruces's driver only says "interrupted".
func ended(ctx context.Context, err error) error {
	if ctx.Err() != nil && (errors.Is(err, sql.ErrTxDone) || resultCode(err) == code.Interrupt) {
		return ctx.Err()
	}
	return err
}

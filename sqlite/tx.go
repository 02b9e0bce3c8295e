package sqlite

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox/dialect"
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
	tx, end, err := begin(ctx, db)
	if err != nil {
		return err
	}
	defer end()
	if err := f(tx); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return ended(ctx, tx.Commit())
}

// attemptTimeout is how long one attempt waits for the write lock. SQLite backs off from 1 ms to
// 100 ms, so a long waiter rarely wins against busy writers (docs/internals/decisions.md, 21).
const attemptTimeout = 50 * time.Millisecond

// begin starts a write transaction. It waits up to the connection's busy_timeout, which it
// restores before returning. end rolls back an uncommitted transaction and releases the
// connection.
func begin(ctx context.Context, db dialect.DB) (tx *sql.Tx, end func(), err error) {
	pool, ok := db.(*sql.DB)
	if !ok { // a custom DB begins in its own way
		tx, err = db.BeginTx(ctx, nil)
		return tx, func() { rollback(tx) }, err
	}
	conn, err := pool.Conn(ctx)
	if err != nil {
		return nil, nil, err
	}
	tx, err = beginOn(ctx, conn)
	if err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	return tx, func() { rollback(tx); _ = conn.Close() }, nil
}

func beginOn(ctx context.Context, conn *sql.Conn) (*sql.Tx, error) {
	var ms int64
	if err := conn.QueryRowContext(ctx, "PRAGMA busy_timeout").Scan(&ms); err != nil {
		return nil, err
	}
	patience := time.Duration(ms) * time.Millisecond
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
	err := setBusyTimeout(ctx, conn, attemptTimeout) // may take effect even if it fails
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
		// A connection left with the short timeout would fail the application's
		// transactions.
		if err == nil {
			rollback(tx)
		}
		_ = conn.Raw(func(any) error { return driver.ErrBadConn })
		return nil, errors.Join(err, failed)
	}
	return tx, err
}

// setBusyTimeout sets how long a connection waits for other writers.
func setBusyTimeout(ctx context.Context, conn *sql.Conn, patience time.Duration) error {
	_, err := conn.ExecContext(ctx, "PRAGMA busy_timeout = "+strconv.FormatInt(patience.Milliseconds(), 10))
	return err
}

// read runs f on one snapshot, without a lock. In a shared cache, read_uncommitted would show
// messages that may yet roll back, so read turns it off meanwhile.
func (s *store) read(ctx context.Context, db dialect.DB, f func(tx *sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
	if err != nil {
		return err
	}
	defer rollback(tx)
	var dirty bool
	if err := tx.QueryRowContext(ctx, "PRAGMA read_uncommitted").Scan(&dirty); err != nil {
		return ended(ctx, err)
	}
	if dirty {
		if _, err := tx.ExecContext(ctx, "PRAGMA read_uncommitted = 0"); err != nil {
			return ended(ctx, err)
		}
		defer func() { _, _ = tx.ExecContext(ctx, "PRAGMA read_uncommitted = 1") }() // if this fails, the setting stays off, which is safe
	}
	return ended(ctx, f(tx))
}

// rollback ends a transaction, unless it has ended already.
func rollback(tx *sql.Tx) { _ = tx.Rollback() }

// ended reports ctx's error if ctx ended the transaction.
func ended(ctx context.Context, err error) error {
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

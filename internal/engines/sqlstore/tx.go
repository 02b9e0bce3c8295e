package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
)

// Transact runs do in a transaction that d begins, and commits if do returns true.
func Transact(ctx context.Context, d dialect.Beginner, db dialect.DB, opts *sql.TxOptions, do func(*sql.Tx) (bool, error)) (bool, error) {
	tx, end, err := d.Begin(ctx, db, opts)
	if err != nil {
		return false, err
	}
	ok, err := finish(tx, end, do)
	return ok, ContextError(ctx, err)
}

// finish runs do and ends the transaction. It reports whether it committed.
//
// Only Rollback runs after an error. A deadlock may have ended the transaction already,
// so another statement would commit on its own and Commit would report success.
func finish(tx *sql.Tx, end driver.Tx, do func(*sql.Tx) (bool, error)) (bool, error) {
	defer end.Rollback() //nolint:errcheck // the first error counts
	ok, err := do(tx)
	switch {
	case err != nil:
	case ok:
		err = end.Commit()
	default:
		err = end.Rollback()
	}
	return ok && err == nil, err
}

// ContextError adds ctx's error to [sql.ErrTxDone] if ctx ended the transaction.
// It returns other errors unchanged.
func ContextError(ctx context.Context, err error) error {
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

// Pin returns one connection of db, and the function that releases it. conn is nil if db does not
// expose its connections.
func Pin(ctx context.Context, db dialect.DB) (conn *sql.Conn, release func(), err error) {
	if pool, ok := db.(*sql.DB); ok {
		conn, err = pool.Conn(ctx)
		return conn, func() { _ = conn.Close() }, err
	}
	conn, _ = db.(*sql.Conn)
	return conn, func() {}, ctx.Err()
}

// A Writer runs do in an engine's READ COMMITTED transaction, and commits if do returns true.
type Writer func(ctx context.Context, db dialect.DB, do func(*sql.Tx) (bool, error)) (bool, error)

// ChooseAndChange chooses rows, changes them in the same transaction and returns their number.
// If there are none, it rolls back.
func ChooseAndChange[T any](ctx context.Context, db dialect.DB, inTx Writer, choose func(*sql.Tx) ([]T, error), change func(*sql.Tx, []T) error) (int, error) {
	var rows []T
	_, err := inTx(ctx, db, func(tx *sql.Tx) (_ bool, err error) {
		rows, err = choose(tx)
		if err != nil || len(rows) == 0 {
			return false, err
		}
		return true, change(tx, rows)
	})
	if err != nil {
		return 0, err
	}
	return len(rows), nil
}

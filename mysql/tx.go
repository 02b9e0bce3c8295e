package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Beginner = engine{}

// beginTries is how many broken connections Begin tries, as package sql does.
const beginTries = 3

// Begin implements [dialect.Beginner]. If a pool's transaction can be neither committed nor rolled back, its connection is
// closed. A pool from [Open] then ends the session on the server.
func (engine) Begin(ctx context.Context, db dialect.DB, opts *sql.TxOptions) (*sql.Tx, driver.Tx, error) {
	pool, ok := db.(*sql.DB)
	if !ok {
		tx, err := db.BeginTx(ctx, opts)
		return tx, tx, err
	}
	for try := 1; ; try++ {
		conn, back, err := sqlstore.Pin(ctx, pool)
		if err != nil {
			return nil, nil, err
		}
		t := &transaction{ctx: ctx, conn: conn, back: back}
		err = t.begin(opts) //nolint:contextcheck // t has the context
		if err == nil {
			return t.tx, t, nil
		}
		back()
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		if try == beginTries || !errors.Is(err, driver.ErrBadConn) {
			return nil, nil, err
		}
	}
}

// read runs do on one snapshot, whatever the session's default. The transaction is not
// declared READ ONLY, because proxies route those to replicas, which may show deleted rows.
func read(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) error) error {
	return readAt(ctx, db, sql.LevelRepeatableRead, do)
}

// readCommitted is like [read], but takes a new snapshot for each statement.
func readCommitted(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) error) error {
	return readAt(ctx, db, sql.LevelReadCommitted, do)
}

// readAt is like [read], at the given isolation level.
func readAt(ctx context.Context, db dialect.DB, level sql.IsolationLevel, do func(tx *sql.Tx) error) error {
	tx, end, err := engine{}.Begin(ctx, db, &sql.TxOptions{Isolation: level})
	if err != nil {
		return err
	}
	err = do(tx)
	undone := end.Rollback()
	if err == nil {
		err = undone
	}
	return explain(ctx, err)
}

// inTx runs do in a READ COMMITTED transaction, whatever the session's default, and
// commits it if do returns true.
func inTx(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) (bool, error)) (bool, error) {
	ok, err := transact(ctx, db, do)
	return ok, explain(ctx, err)
}

// transact is like [inTx], but adds no remedy to errors.
func transact(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) (bool, error)) (bool, error) {
	return sqlstore.Transact(ctx, engine{}, db, &sql.TxOptions{Isolation: sql.LevelReadCommitted}, do)
}

// write runs do in a transaction and commits it.
func write(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) error) error {
	_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) { return true, do(tx) })
	return err
}

// upsertTries bounds the tries of an upsert. In each deadlock, another session wins.
const upsertTries = 5

// upsert is like [write], but tries again after a deadlock. Even inserts of different keys can deadlock:
// if InnoDB purges the deleted rows that they wait for, each gets a lock on the same gap.
func upsert(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) error) error {
	for try := 1; ; try++ {
		err := write(ctx, db, do)
		if try == upsertTries || !isOvertaken(err) {
			return err
		}
	}
}

// explain adds the remedy for a missing privilege, or ctx's error if ctx ended the
// transaction.
func explain(ctx context.Context, err error) error {
	if isDenied(err) {
		return fmt.Errorf("%w: `outbox schema --grants` prints what each role needs", err)
	}
	return sqlstore.ContextError(ctx, err)
}

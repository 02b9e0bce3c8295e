package mysql

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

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
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: level})
	if err != nil {
		return err
	}
	err = do(tx)
	undone := tx.Rollback()
	if err == nil {
		err = undone
	}
	return explain(ctx, err)
}

// inTx runs do in a READ COMMITTED transaction, whatever the session's default, and
// commits it if do returns true.
func inTx(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) (bool, error)) (bool, error) {
	return sqlstore.InTx(ctx, db, explain, do)
}

// write runs do in a transaction and commits it.
func write(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) error) error {
	_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) { return true, do(tx) })
	return err
}

// explain adds the remedy for a missing privilege, or ctx's error if ctx ended the
// transaction.
func explain(ctx context.Context, err error) error {
	if isDenied(err) {
		return fmt.Errorf("%w: `outbox schema --grants` prints what each role needs", err)
	}
	return sqlstore.ContextError(ctx, err)
}

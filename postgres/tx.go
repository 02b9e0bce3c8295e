package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"

	"github.com/outbox-suite/outbox/dialect"
)

// inTx runs do in a READ COMMITTED transaction, whatever the session's default,
// and commits it if do returns true.
func inTx(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) (bool, error)) (bool, error) {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return false, hint(err)
	}
	ok, err := do(tx)
	if err != nil || !ok {
		undone := tx.Rollback()
		if err == nil && undone != nil {
			err = undone
		}
		return false, ended(ctx, err)
	}
	if err := tx.Commit(); err != nil {
		return false, ended(ctx, hint(err))
	}
	return true, nil
}

// ended adds the context's error to an error that the context's end caused but that does not
// wrap it. database/sql says that the transaction is over, lib/pq that the statement was
// canceled, and pgdriver that a read timed out.
func ended(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil || errors.Is(err, ctx.Err()) {
		return err
	}
	if errors.Is(err, sql.ErrTxDone) || errors.Is(err, os.ErrDeadlineExceeded) || serverError(err).Code == "57014" {
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

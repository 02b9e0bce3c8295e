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

// ended wraps ctx's error into err if the end of ctx caused err and err does not show it. In that case database/sql
// reports a finished transaction, lib/pq a canceled statement, and pgdriver a read timeout.
func ended(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil || errors.Is(err, ctx.Err()) {
		return err
	}
	if errors.Is(err, sql.ErrTxDone) || errors.Is(err, os.ErrDeadlineExceeded) || serverError(err).Code == "57014" {
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

package sqlstore

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
)

// A Placer returns a store whose statements name the outbox's schema. It is for a server that looks for a bare
// name in several schemas.
type Placer[S any] func(context.Context, *sql.Tx) (S, error)

// InPlace runs do in a transaction of run, with the store that place returns.
func InPlace[S any](ctx context.Context, db dialect.DB, run Reader, place Placer[S], do func(*sql.Tx, S) error) error {
	return run(ctx, db, func(tx *sql.Tx) error {
		own, err := place(ctx, tx)
		if err != nil {
			return err
		}
		return do(tx, own)
	})
}

// ListInPlace is like [List], for a statement of the store that place returns.
func ListInPlace[S, T any](ctx context.Context, db dialect.DB, read Reader, place Placer[S], into func(*T) []any, statement func(S) string, args ...any) (list []T, err error) {
	err = InPlace(ctx, db, read, place, func(tx *sql.Tx, own S) error {
		list, err = Query(ctx, tx, into, statement(own), args...)
		return err
	})
	return list, err
}

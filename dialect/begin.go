package dialect

import (
	"context"
	"database/sql"
	"database/sql/driver"
)

// Beginner is an optional interface of a Dialect whose driver cannot safely end a
// transaction after its context has ended.
type Beginner interface {
	// Begin starts a transaction; see the function [Begin].
	Begin(ctx context.Context, db DB, opts *sql.TxOptions) (tx *sql.Tx, end driver.Tx, err error)
}

// Begin starts a transaction. Run statements on tx, but commit and roll back only through
// end: tx's own methods may ignore ctx and keep the connection. Once ctx has ended,
// end.Commit rolls back. Always defer end.Rollback; after a commit it does nothing.
func Begin(ctx context.Context, d Dialect, db DB, opts *sql.TxOptions) (tx *sql.Tx, end driver.Tx, err error) {
	if b, ok := d.(Beginner); ok {
		return b.Begin(ctx, db, opts)
	}
	tx, err = db.BeginTx(ctx, opts)
	return tx, tx, err
}

package sqltx

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
)

// Run calls f in a new transaction, and commits unless f fails. It does not retry, and wakes no relay.
// The context of f comes from [Own].
func Run(ctx context.Context, d dialect.Dialect, db dialect.DB, opts *sql.TxOptions, f func(context.Context, *sql.Tx) error) error {
	return MatchContext(ctx, d, run(ctx, d, db, opts, f))
}

func run(ctx context.Context, d dialect.Dialect, db dialect.DB, opts *sql.TxOptions, f func(context.Context, *sql.Tx) error) error {
	tx, end, err := dialect.Begin(ctx, d, db, opts)
	if err != nil {
		return err
	}
	defer end.Rollback() //nolint:errcheck // it does nothing after a commit, and an earlier error matters more
	if err := f(Own(ctx), tx); err != nil {
		return err
	}
	return end.Commit()
}

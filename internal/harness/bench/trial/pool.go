package trial

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// A Pool begins transactions, with database/sql or with a driver's own interface.
type Pool func(ctx context.Context, opts *sql.TxOptions) (Tx, error)

// A Tx is a transaction of a [Pool].
type Tx interface {
	Exec(ctx context.Context, query string, args ...any) error
	// Each scans each row of a query into dest, and then calls f.
	Each(ctx context.Context, query string, f func(), dest ...any) error
	Commit() error
	Rollback() error
}

// rows and transaction are the methods that database/sql has in common with its imitations.
type (
	rows interface {
		Next() bool
		Scan(dest ...any) error
		Close() error
	}
	transaction[Result any, R rows] interface {
		ExecContext(ctx context.Context, query string, args ...any) (Result, error)
		QueryContext(ctx context.Context, query string, args ...any) (R, error)
		Commit() error
		Rollback() error
	}
)

// PoolOf returns the pool with this method BeginTx.
func PoolOf[Result any, R rows, T transaction[Result, R]](begin func(context.Context, *sql.TxOptions) (T, error)) Pool {
	return func(ctx context.Context, opts *sql.TxOptions) (Tx, error) {
		tx, err := begin(ctx, opts)
		return adapted[Result, R]{tx}, err
	}
}

type adapted[Result any, R rows] struct{ transaction[Result, R] }

// Exec implements [Tx].
func (a adapted[Result, R]) Exec(ctx context.Context, query string, args ...any) error {
	_, err := a.ExecContext(ctx, query, args...)
	return err
}

// Each implements [Tx].
func (a adapted[Result, R]) Each(ctx context.Context, query string, f func(), dest ...any) (err error) {
	all, err := a.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, all.Close()) }()
	for all.Next() {
		if err := all.Scan(dest...); err != nil {
			return err
		}
		f()
	}
	if all, ok := any(all).(*sql.Rows); ok {
		return all.Err()
	}
	return nil
}

// InTx runs f in a transaction that begin starts with opts.
func InTx[T interface {
	Commit() error
	Rollback() error
}](ctx context.Context, begin func(context.Context, *sql.TxOptions) (T, error), opts sql.TxOptions, f func(tx T) error) error {
	given := &opts
	if opts == (sql.TxOptions{}) {
		given = nil // Watermill's adapter for pgx takes empty options to mean SERIALIZABLE
	}
	tx, err := begin(ctx, given)
	if err != nil {
		return err
	}
	if err := f(tx); err != nil {
		_ = tx.Rollback() // the first error counts
		return err
	}
	return tx.Commit()
}

// Retry repeats a transaction that meets conflicts. It pauses at random, so the same transactions do
// not collide again.
func Retry(ctx context.Context, d dialect.Dialect, transaction func() error) error {
	const most = 20
	for try := 1; ; try++ {
		err := transaction()
		if err == nil || try == most || ctx.Err() != nil || d.Classify(err) != dialect.Conflict {
			return err
		}
		backoff.Sleep(ctx, rand.N(time.Duration(try)*time.Millisecond))
	}
}

package prove

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/bench"
	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
	"github.com/outbox-suite/outbox/postgres"
)

// BenchTarget returns the target for a DSN, with its engine's baseline.
func BenchTarget(ctx context.Context, dsn string) (bench.Target, error) {
	d, db, err := database.Reopen(dsn)
	if err != nil {
		return bench.Target{}, cli.Usage(err)
	}
	defer db.Close() //nolint:errcheck // nothing is written
	base, err := baseline.Of(ctx, d.Name(), db)
	if errors.Is(err, baseline.ErrUnknown) {
		err = cli.Usagef("there is no baseline for %s here: bench measures against handwritten SQL, and has none for that engine", d.Name())
	}
	if err != nil {
		return bench.Target{}, err
	}
	if d.Name() == "postgres" {
		base.WithCommit = pgxWithCommit
	}
	return bench.Target{
		Dialect: d, Baseline: base,
		Open: func(context.Context) (*sql.DB, error) {
			_, db, err := database.Reopen(dsn)
			return db, err
		},
		Process: relayProcess(dsn),
	}, nil
}

// pgxWithCommit runs a business transaction on native pgx.
func pgxWithCommit(ctx context.Context, db *sql.DB, query string, args []any, enqueue func(tx outbox.Tx) error) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // it goes back to the pool
	return conn.Raw(func(driven any) error {
		c, ok := driven.(*stdlib.Conn)
		if !ok {
			return fmt.Errorf("connection is a %T, not one of pgx", driven)
		}
		return postgres.InTx(ctx, c.Conn(), func(tx pgx.Tx, last dialect.Tx) error {
			if _, err := tx.Exec(ctx, query, args...); err != nil {
				return err
			}
			return enqueue(last)
		})
	})
}

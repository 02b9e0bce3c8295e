package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
)

// effects is the table that every consumer's handler writes to.
type effects struct {
	db     *sql.DB
	every  int      // if above 0, one message in this many fails at its first attempt
	failed sync.Map // the numbers of the messages that have failed
}

const insertEffect = `INSERT INTO effects (k, n) VALUES ($1, $2)`

func createEffects(ctx context.Context, d *database, failEvery int) (*effects, error) {
	db, err := d.pool("")
	if err != nil {
		return nil, err
	}
	for _, statement := range []string{
		`CREATE TABLE effects (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, k integer NOT NULL, n integer NOT NULL)`,
		`CREATE TABLE handled (id uuid PRIMARY KEY, at timestamptz NOT NULL DEFAULT now())`, // the peers' inbox
		`CREATE TABLE checkpoint AS SELECT 0::bigint AS seq`,                                // for consumeWorkers
		`CHECKPOINT`,
	} {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return nil, err
		}
	}
	return &effects{db: db, every: failEvery}, nil
}

var errOnPurpose = errors.New("the handler fails on purpose")

// fault returns the error with which this attempt at e fails, or nil.
func (f *effects) fault(e event) error {
	if f.every > 0 && e.N%f.every == 1 {
		if _, before := f.failed.LoadOrStore(e.N, true); !before {
			return errOnPurpose
		}
	}
	return nil
}

// inboxBytes returns the size of the consumer's inbox with its indexes, without the space of deleted rows.
func (f *effects) inboxBytes(ctx context.Context) (size float64, err error) {
	if _, err := f.db.ExecContext(ctx, `VACUUM FULL handled, ours_inbox`); err != nil {
		return 0, err
	}
	err = f.db.QueryRowContext(ctx, `SELECT greatest(pg_total_relation_size('handled'), pg_total_relation_size('ours_inbox'))`).Scan(&size)
	return size, err
}

// check returns an error unless messages 0 to n-1 took effect, none twice, and each key's in order.
func (f *effects) check(ctx context.Context, n int) error {
	var missing, repeated, overtaken int
	err := f.db.QueryRowContext(ctx, `SELECT $1 - count(DISTINCT n) FILTER (WHERE n < $1::bigint), count(*) - count(DISTINCT n), count(*) FILTER (WHERE n < previous)
		FROM (SELECT n, lag(n) OVER (PARTITION BY k ORDER BY id) AS previous FROM effects) AS e`, n).Scan(&missing, &repeated, &overtaken)
	if err == nil && missing+repeated+overtaken > 0 {
		err = fmt.Errorf("%d effects are missing, %d repeated and %d out of order", missing, repeated, overtaken)
	}
	return err
}

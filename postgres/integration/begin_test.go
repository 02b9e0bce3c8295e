package integration_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

func TestOnlyBeginItselfIsShared(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{ShareTx: true}})
		own := func(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (pgx.Tx, outbox.Tx, error) { //nolint:gocritic // it must be another function
			return postgres.Begin(ctx, db, opts)
		}
		nothing := func(context.Context, pgx.Tx, int) error { return nil }
		consumer.HandleWith(c, postgres.Begin, outbox.Event[int]{Type: "plain"}, nothing)
		consumer.HandleWith(c, postgres.Begin, outbox.Event[int]{Type: "plain"}, nothing)
		consumer.HandleWith(c, own, outbox.Event[int]{Type: "own"}, nothing)
		f.Is("sharing with Begin", c.Classify("", "plain").Rules.Shares, true)
		f.Is("sharing with its caller", c.Classify("", "own").Rules.Shares, false)
	})
}

func TestSecondHandlerNamesOpenRows(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
		for range 2 {
			consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
				return tx.QueryRowContext(ctx, `SELECT generate_series(1, 1000)`).Err()
			})
		}
		f.Receive(c, "k", 1)
		f.OK(c.Run(t.Context()))
		f.Says(f.DeadReasons(c), "left rows open")
	})
}

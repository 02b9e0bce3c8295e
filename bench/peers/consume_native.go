package main

import (
	"context"
	"database/sql"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"
)

// variants are the further setups of our consumer, by engine.
var variants = map[*engine][]contender[consumeFunc]{
	postgresEngine: {
		{name: "ours-pgx", open: consumeOurs(handlePgx)},
		{name: "ours-shared", open: consumeOurs(handle, shareTx)},
		{name: "ours-pgx-shared", open: consumeOurs(handlePgx, shareTx)},
		{name: "ours-batch", open: consumeOurs(handlePgxBatch)},
	},
	mysqlEngine: {
		{name: "ours-shared", open: consumeOurs(handle, shareTx)},
		{name: "ours-batch", open: consumeOurs(handleMySQLBatch)},
	},
	sqliteEngine: {
		{name: "ours-shared", open: consumeOurs(handle, shareTx)},
	},
}

func shareTx(_ *consumerTrial, c *consumer.Consumer, consumed outbox.Event[event]) {
	c.Configure(consumed.Type, consumer.Settings{ShareTx: true})
}

// handlePgx is [handle] with pgx's own transaction, as the other consumers have.
func handlePgx(t *consumerTrial, c *consumer.Consumer, consumed outbox.Event[event]) {
	consumer.HandleWith(c, postgres.Begin, consumed, func(ctx context.Context, tx pgx.Tx, e event) error {
		return apply(ctx, t.effects, tx.Exec, e)
	})
}

// handlePgxBatch adds a handler that runs the same statements for each message, and sends those of a batch together.
func handlePgxBatch(t *consumerTrial, c *consumer.Consumer, consumed outbox.Event[event]) {
	consumer.HandleBatchWith(c, postgres.Begin, consumed, func(ctx context.Context, tx pgx.Tx, events []event) error {
		var batch pgx.Batch
		queue := func(_ context.Context, query string, args ...any) (*pgx.QueuedQuery, error) {
			return batch.Queue(query, args...), nil
		}
		for _, e := range events {
			if err := apply(ctx, t.effects, queue, e); err != nil {
				return err
			}
		}
		return tx.SendBatch(ctx, &batch).Close()
	})
}

// handleMySQLBatch adds a handler that inserts a batch's rows in one statement, since the driver has no pipeline.
func handleMySQLBatch(t *consumerTrial, c *consumer.Consumer, consumed outbox.Event[event]) {
	consumer.HandleBatch(c, consumed, func(ctx context.Context, tx *sql.Tx, events []event) error {
		var args []any
		for _, e := range events {
			args = append(args, e.K, e.N)
		}
		insert := t.effects.insertEffect + strings.Repeat(", (?, ?)", len(events)-1)
		if _, err := tx.ExecContext(ctx, insert, args...); err != nil {
			return err
		}
		for _, e := range events {
			if err := finish(ctx, t.effects, tx.ExecContext, e); err != nil {
				return err
			}
		}
		return nil
	})
}

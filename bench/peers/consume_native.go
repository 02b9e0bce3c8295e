package main

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/postgres"
)

// bench/compare leaves this file out when it builds an older commit, which may lack these handlers.
func init() {
	consumers = slices.Insert(consumers, 1, contender[consumeFunc]{name: "ours-pgx", open: consumeOursNative}, contender[consumeFunc]{name: "ours-batch", open: consumeOursBatch})
}

// consumeOursNative is consumeOurs with pgx's own transaction, as the other consumers have.
func consumeOursNative(ctx context.Context, t *consumerTrial, b *trial.Broker) error {
	consumer.HandleWith(t.ours, postgres.Begin, outbox.Event[event]{Type: "x"}, func(ctx context.Context, tx pgx.Tx, e event) error {
		if _, err := tx.Exec(ctx, insertEffect, e.K, e.N); err != nil {
			return err
		}
		return t.effects.fault(e)
	})
	return runOurs(ctx, t.ours, b)
}

// consumeOursBatch runs the same statement for each message, and sends those of a batch together.
func consumeOursBatch(ctx context.Context, t *consumerTrial, b *trial.Broker) error {
	consumer.HandleBatchWith(t.ours, postgres.Begin, outbox.Event[event]{Type: "x"}, func(ctx context.Context, tx pgx.Tx, events []event) error {
		var batch pgx.Batch
		for _, e := range events {
			if err := t.effects.fault(e); err != nil {
				return err
			}
			batch.Queue(insertEffect, e.K, e.N)
		}
		return tx.SendBatch(ctx, &batch).Close()
	})
	return runOurs(ctx, t.ours, b)
}

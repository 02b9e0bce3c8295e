package main

import (
	"context"
	"database/sql"
	"log/slog"
	"os"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/relay"
)

// openOurs opens package consumer with its default settings, except that it logs only errors.
func openOurs(ctx context.Context, t *consumerTrial) (*consumer.Consumer, error) {
	db, err := t.db.pool("")
	if err != nil {
		return nil, err
	}
	source, err := nats.NewSource(t.stream.url, nats.SourceConfig{Stream: t.stream.name})
	if err != nil {
		return nil, err
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	return consumer.Open(ctx, db, t.db.dialect, consumer.Config{Name: "ours", Source: source, Logger: logger})
}

// consumed is the type of the source's messages.
var consumed = outbox.Event[event]{Type: "x"}

// consumeOurs returns our consumer, after these steps have set it up.
func consumeOurs(steps ...func(*consumerTrial)) consumeFunc {
	return func(ctx context.Context, t *consumerTrial, b *trial.Broker) error {
		for _, step := range steps {
			step(t)
		}
		return runOurs(ctx, t.ours, b)
	}
}

// handle adds a handler for one message, with database/sql.
func handle(t *consumerTrial) {
	consumer.Handle(t.ours, consumed, func(ctx context.Context, tx *sql.Tx, e event) error {
		return apply(ctx, t.effects, tx.ExecContext, e)
	})
}

func runOurs(ctx context.Context, c *consumer.Consumer, b *trial.Broker) error {
	c.Use(func(ctx context.Context, m relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
		outcome, err := next(ctx)
		if outcome == consumer.Handled {
			b.Publish(m.Payload)
			b.Mark(1)
		}
		return outcome, err
	})
	return c.Run(ctx)
}

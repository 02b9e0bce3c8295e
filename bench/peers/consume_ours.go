package main

import (
	"context"
	"database/sql"
	"log/slog"
	"os"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/relay"
)

// openOurs opens package consumer with its own pool. It logs only errors.
func openOurs(ctx context.Context, t *consumerTrial, cfg relay.Config) (*consumer.Consumer, error) {
	db, err := t.db.pool("")
	if err != nil {
		return nil, err
	}
	source, err := t.stream.source()
	if err != nil {
		return nil, err
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	return consumer.Open(ctx, db, t.db.dialect, consumer.Config{Name: "ours", Source: source, Logger: logger, Relay: cfg})
}

// A step sets an instance up for one type.
type step func(*consumerTrial, *consumer.Consumer, outbox.Event[event])

// consumeOurs returns our consumer with its defaults, after these steps have set it up.
func consumeOurs(steps ...step) consumeFunc { return consumeOursWith(relay.Config{}, steps...) }

func consumeOursWith(cfg relay.Config, steps ...step) consumeFunc {
	return func(ctx context.Context, t *consumerTrial, b *trial.Broker) error {
		var all []*consumer.Consumer
		for range t.scene.instances {
			c, err := openOurs(ctx, t, cfg)
			if err != nil {
				return err
			}
			for _, k := range t.scene.kinds {
				for _, step := range steps {
					step(t, c, outbox.Event[event]{Type: k.name})
				}
			}
			all = append(all, c)
		}
		return trial.Together(ctx, len(all), func(ctx context.Context, i int) error { return runOurs(ctx, all[i], b) })
	}
}

// handle adds a handler for one message, with database/sql.
func handle(t *consumerTrial, c *consumer.Consumer, consumed outbox.Event[event]) {
	consumer.Handle(c, consumed, func(ctx context.Context, tx *sql.Tx, e event) error {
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

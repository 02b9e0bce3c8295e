package main

import (
	"context"
	"database/sql"
	"log/slog"
	"os"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// openSubscription returns our producer, relay and subscribers, with their defaults.
func openSubscription(o ourFanout) fanoutOpener {
	return func(ctx context.Context, t *subscriberTrial) (*fanout, error) {
		box, err := t.db.outbox()
		if err != nil {
			return nil, err
		}
		if _, err := box.Migrate(ctx); err != nil {
			return nil, err
		}
		if err := box.EnableSubscribers(ctx, 0); err != nil {
			return nil, err
		}
		for _, g := range t.groups {
			if err := o.subscribe(ctx, t, g); err != nil {
				return nil, err
			}
		}
		relayed := box
		if o.apart {
			if relayed, err = t.db.outbox(); err != nil {
				return nil, err
			}
		}
		r, err := relay.New(relayed, subscription.NewPublisher(), relay.Config{Observer: relay.NewLog(relayed, relay.LogConfig{Logger: warnings})})
		if err != nil {
			return nil, err
		}
		send := func(ctx context.Context, hold func(), messages ...outbox.Message) error {
			return trial.Retry(ctx, t.db.dialect, func() error {
				return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
					if _, err := box.Enqueue(ctx, tx, messages...); err != nil {
						return err
					}
					hold()
					return nil
				})
			})
		}
		return &fanout{send: send, relay: r.Run}, nil
	}
}

var warnings = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))

// outbox returns the database's outbox, with a pool of its own.
func (d *database) outbox() (*outbox.Outbox, error) {
	db, err := d.pool("")
	if err != nil {
		return nil, err
	}
	return outbox.New(db, d.dialect, outbox.Config{})
}

// subscribe sets g up as a consumer. Without a handler only its receiver runs, and stores positions but no messages.
func (o ourFanout) subscribe(ctx context.Context, t *subscriberTrial, g *group) error {
	producer, err := t.db.outbox()
	if err != nil {
		return err
	}
	like := source.Message(0)
	var from receive.Source
	if from, err = subscription.NewSource(producer, subscription.SourceConfig{Topics: []string{like.Topic}}); err != nil {
		return err
	}
	if g.effects == nil {
		from = receive.Wrap(from, func(_ context.Context, batch []receive.Delivery, _ func(context.Context, []receive.Delivery) error) error {
			for i := range batch {
				g.broker.Publish(batch[i].Body)
			}
			g.broker.Mark(len(batch))
			return nil
		})
	}
	c, err := consumer.Open(ctx, g.db.own, g.db.dialect, consumer.Config{
		Name: g.name, Source: from, Logger: warnings, Handlers: consumer.Settings{ShareTx: o.shareTx},
	})
	if err != nil {
		return err
	}
	if g.effects == nil {
		g.run = func(ctx context.Context) error { return c.Receiver().Run(ctx, from) }
		return nil
	}
	consumer.Handle(c, outbox.Event[event]{Type: like.Type}, func(ctx context.Context, tx *sql.Tx, e event) error {
		return apply(ctx, g.effects, tx.ExecContext, e)
	})
	g.run = func(ctx context.Context) error { return runOurs(ctx, c, g.broker) }
	return nil
}

package consumer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// runUntilEmpty runs r until it has handled what is stored and what waits at the broker.
func (c *Consumer) runUntilEmpty(ctx context.Context, r *relay.Relay) error {
	broker := newBrokerWatch(c.receiver.State)
	running, stop := context.WithCancel(ctx)
	defer stop()
	c.identity.ExpectsMore.Store(true)
	received := make(chan error, 1)
	go func() {
		err := c.receiveAll(running, r, broker)
		if err != nil { // the receiver has refused the database
			stop()
		}
		c.identity.ExpectsMore.Store(false)
		r.Wake()
		received <- err
	}()
	err := r.Run(running)
	stop()
	if err := cmp.Or(err, <-received); err != nil {
		return err
	}
	if ctx.Err() != nil {
		advice := cmp.Or(c.receiver.State().Failure, "run again, or allow more time")
		return fmt.Errorf("consumer: stopped while messages may remain: %w: %s", ctx.Err(), advice)
	}
	if broker.doubt != nil {
		return fmt.Errorf("consumer: messages may remain at %s: %w", c.cfg.Source, broker.doubt)
	}
	return nil
}

// receiveAll receives until the broker is empty, or there is no hope of that.
func (c *Consumer) receiveAll(ctx context.Context, r *relay.Relay, broker *brokerWatch) error {
	return c.whileReceiving(passthrough.OnCount(ctx, broker.noteCount), func(ctx context.Context) error {
		for backoff.Sleep(ctx, lookEvery) {
			if r.Empty(ctx) && !broker.look() {
				break
			}
		}
		return nil
	})
}

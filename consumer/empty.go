package consumer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// This file runs a consumer that has a source and relay.Config.UntilEmpty. Such a relay ends whenever the
// handlers overtake the receiver, so one relay follows another until the broker is empty too.

// runUntilEmpty handles what is stored and what waits at the broker. It begins with the relay r.
func (c *Consumer) runUntilEmpty(ctx context.Context, r *relay.Relay) error {
	broker := newBrokerWatch(c.receiver.State)
	err := c.whileReceiving(passthrough.OnCount(ctx, broker.noteCount), func(ctx context.Context) error {
		err := r.Run(ctx)
		for err == nil && ctx.Err() == nil && broker.look() {
			if backoff.Sleep(ctx, lookEvery) && !c.relay.Load().Empty(ctx) {
				err = c.relayAgain(ctx)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := c.relayAgain(ctx); err != nil { // for what the receiver has stored last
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

// relayAgain runs a relay like the last one.
func (c *Consumer) relayAgain(ctx context.Context) error {
	r, err := relay.New(c.outbox, c, c.relay.Load().Config())
	if err != nil {
		return fmt.Errorf("consumer: %w", err)
	}
	c.relay.Store(r)
	return r.Run(ctx)
}

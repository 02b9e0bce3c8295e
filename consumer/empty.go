package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/relay"
)

// runUntilEmpty runs r until it has handled what is stored and what waits at the broker.
func (c *Consumer) runUntilEmpty(ctx context.Context, r *relay.Relay) error {
	broker := newBrokerWatch(c.receiver.State)
	running, stop := context.WithCancel(ctx)
	defer stop()
	c.identity.ExpectsMore.Store(true)
	c.identity.CaughtUp.Store(false)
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
	if errors.Is(broker.doubt, errCountFails) {
		broker.doubt = shell.AddressError(errCountFails, shell.Selector(c.outbox.Tables()))
	}
	uncounted := errors.Is(broker.doubt, errUncounted)
	switch {
	case ctx.Err() != nil && uncounted:
		return fmt.Errorf("consumer: stopped while messages may remain: %w: %w", ctx.Err(), errUncounted)
	case ctx.Err() != nil:
		advice := cmp.Or(c.receiver.State().Failure, "run again, or allow more time")
		return fmt.Errorf("consumer: stopped while messages may remain: %w: %s", ctx.Err(), advice)
	case uncounted:
		c.notes.log.WarnContext(ctx, "the source cannot count waiting messages, so the consumer stops after a minute without a sign of a backlog", "source", c.cfg.Source.String())
	case broker.doubt != nil:
		return fmt.Errorf("consumer: messages may remain at %s: %w", c.cfg.Source, broker.doubt)
	}
	return nil
}

// receiveAll receives until the consumer has caught up, or there is no hope of that.
func (c *Consumer) receiveAll(ctx context.Context, r *relay.Relay, broker *brokerWatch) error {
	return c.whileReceiving(passthrough.WithWatch(ctx, broker), func(ctx context.Context) error {
		for backoff.Sleep(ctx, lookEvery) {
			if !broker.look(r.Empty(ctx)) {
				break
			}
		}
		if broker.doubt == nil || errors.Is(broker.doubt, errUncounted) {
			c.late.linger(ctx)
			c.identity.CaughtUp.Store(ctx.Err() == nil)
		}
		return nil
	})
}

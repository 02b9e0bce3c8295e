package outboxtest

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/relay"
)

// Deliver gives messages to a consumer as a broker would, and runs its handlers until nothing is left to
// do, as [Drain] does. It does not use the consumer's source. A message without an ID gets a new one; to test a
// duplicate, pass the same ID twice.
//
// If the consumer then has dead messages, the error gives the reason of the first.
func Deliver(ctx context.Context, c *consumer.Consumer, messages ...outbox.Message) error {
	batch := make([]relay.Message, len(messages))
	for i, m := range messages {
		if m.ID == uuid.Nil {
			m.ID = uuid.New()
		}
		batch[i].Message = m
	}
	errs := c.Receiver().Publish(ctx, batch)
	_ = c.Receiver().Close() // it never fails
	if len(errs) > 0 {
		return fmt.Errorf("deliver: %w", errs[0])
	}
	if err := Drain(ctx, c.Outbox(), c); err != nil {
		return err
	}
	dead, err := c.Outbox().Parked(ctx, outbox.Filter{All: true, States: []string{outbox.Dead}}, 0, 1)
	if err == nil && len(dead) > 0 {
		err = fmt.Errorf("message %s of type %q is dead: %s", uuid.UUID(dead[0].ID), dead[0].Type, dead[0].Reason)
	}
	if err != nil {
		return fmt.Errorf("deliver: %w", err)
	}
	return nil
}

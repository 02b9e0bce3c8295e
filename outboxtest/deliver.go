package outboxtest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/relay"
)

// NewConsumer returns a consumer with its own tables in the database of o, as [consumer.Open] makes them. What its
// handlers enqueue in o stays there, for [Published]. An error fails the test.
func NewConsumer(tb testing.TB, o *outbox.Outbox, cfg consumer.Config) *consumer.Consumer {
	tb.Helper()
	c, err := consumer.Open(tb.Context(), o.DB(), o.Dialect(), cfg)
	if err != nil {
		tb.Fatalf("outboxtest: %v", err)
	}
	return c
}

// Published drains o, and returns the messages that were waiting in it, in order per key. An error fails the test.
func Published(tb testing.TB, o *outbox.Outbox) []relay.Message {
	tb.Helper()
	var broker Publisher
	if err := Drain(tb.Context(), o, &broker); err != nil {
		tb.Fatalf("outboxtest: %v", err)
	}
	return broker.Messages()
}

// Deliver gives messages to a consumer as a broker would, and runs its handlers until nothing is left to
// do, as [Drain] does. It does not use the consumer's source. A message without an ID gets a new one; to test a
// duplicate, pass the same ID twice. A type without a handler does not wait for a deploy.
//
// The error gives the reason if a message dies, or if one that died earlier holds a key of these messages. Without
// messages, any dead one is an error.
func Deliver(ctx context.Context, c *consumer.Consumer, messages ...outbox.Message) error {
	batch := make([]relay.Message, len(messages))
	for i, m := range messages {
		if m.ID == uuid.Nil {
			m.ID = uuid.New()
		}
		batch[i].Message = m
	}
	earlier, err := dead(ctx, c)
	if err != nil {
		return err
	}
	errs := c.Receiver().Publish(ctx, batch)
	_ = c.Receiver().Close() // it never fails
	if len(errs) > 0 {
		return fmt.Errorf("deliver: %w", errs[0])
	}
	if err := Drain(ctx, c.Outbox(), c); err != nil {
		return err
	}
	now, err := dead(ctx, c)
	for _, d := range now {
		old := slices.ContainsFunc(earlier, func(e outbox.Parked) bool { return e.ID == d.ID })
		holds := slices.ContainsFunc(messages, func(m outbox.Message) bool { return d.Key.Valid && m.HasKey() && m.Key == d.Key.V })
		if !old || holds || len(messages) == 0 {
			if given := slices.ContainsFunc(batch, func(m relay.Message) bool { return m.ID == d.ID }); !given && !old && strings.HasPrefix(d.Reason, "no handler") {
				d.Reason += "; if it is a handler's follow-up event, enqueue it in another outbox than the consumer's: see NewConsumer"
			}
			return fmt.Errorf("deliver: message %s of type %q is dead: %s", uuid.UUID(d.ID), d.Type, d.Reason)
		}
	}
	return err
}

func dead(ctx context.Context, c *consumer.Consumer) ([]outbox.Parked, error) {
	return c.Outbox().Parked(ctx, outbox.Filter{All: true, States: []string{outbox.Dead}}, 0, outbox.DefaultCount)
}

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
// Deliver retries at once, whatever delay a handler asks for. It returns an error if a message dies, or if it
// gives up. [errors.Is] and [errors.As] find the last error that each such message had in this call. Deliver gives up:
//
//   - after 100 tries of a message that cost no attempt, as with [consumer.RetryLater] and [consumer.Unavailable], while no other makes progress;
//   - after about 1,000 failures of one message;
//   - if handlers keep adding messages to the consumer's own outbox: after 1,000, and ten more for each that waited at the start or then.
//
// The message then holds its key, and the next Deliver tries it again. A message that failed in an earlier
// call is an error only if it holds a key of these messages, or if there are none. A paused message waits, and is no error.
// Deliver does wait for a rate limit.
func Deliver(ctx context.Context, c *consumer.Consumer, messages ...outbox.Message) error {
	batch := make([]relay.Message, len(messages))
	for i, m := range messages {
		if m.ID == uuid.Nil {
			m.ID = uuid.New()
		}
		batch[i].Message = m
	}
	earlier, err := parked(ctx, c.Outbox(), outbox.Dead, outbox.Retry)
	if err != nil {
		return err
	}
	errs := c.Receiver().Publish(ctx, batch)
	_ = c.Receiver().Close() // it never fails
	if len(errs) > 0 {
		return fmt.Errorf("deliver: %w", errs[0])
	}
	d := newDrainer(c.Outbox(), c)
	waiting, err := d.drain(ctx)
	if err != nil {
		return fmt.Errorf("drain: %w", err)
	}
	dead, err := parked(ctx, c.Outbox(), outbox.Dead)
	if err != nil {
		return err
	}
	failed := concerning(batch, earlier, slices.Concat(dead, waiting))
	if err := d.tally.explain(failed); err != nil {
		return fmt.Errorf("deliver: %w", err)
	}
	return nil
}

// concerning returns the failed messages that a delivery of batch reports. The earlier ones had failed before it.
func concerning(batch []relay.Message, earlier, failed []outbox.Parked) []outbox.Parked {
	var found []outbox.Parked
	for _, p := range failed {
		old := slices.ContainsFunc(earlier, func(e outbox.Parked) bool { return e.ID == p.ID && e.State == p.State })
		given := slices.ContainsFunc(batch, func(m relay.Message) bool { return m.ID == p.ID })
		holds := slices.ContainsFunc(batch, func(m relay.Message) bool { return p.Key.Valid && m.HasKey() && m.Key == p.Key.V })
		if !given && !old && strings.HasPrefix(p.Reason, "no handler") {
			p.Reason += "; if it is a handler's follow-up event, enqueue it in another outbox than the consumer's: see NewConsumer"
		}
		stillWaits := given && p.State == outbox.Retry
		if !old || holds || stillWaits || len(batch) == 0 {
			found = append(found, p)
		}
	}
	return found
}

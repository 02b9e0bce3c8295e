package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

// flakyCodec fails a number of times.
type flakyCodec struct {
	err      error
	failures int
}

func (*flakyCodec) ContentType() string            { return "application/avro" }
func (c *flakyCodec) Encode(int64) ([]byte, error) { return nil, c.next() }
func (c *flakyCodec) Decode([]byte) (int64, error) { return 0, c.next() }

func (c *flakyCodec) next() error {
	if c.failures == 0 {
		return nil
	}
	c.failures--
	return c.err
}

func TestCodecsMarkCounts(t *testing.T) {
	away := errors.New("the registry is away")
	for name, c := range map[string]struct {
		decode, encode error
		state          string
		attempts       int
	}{
		"none":        {decode: away, state: outbox.Dead, attempts: 1},
		"unavailable": {decode: consumer.Unavailable(away), state: outbox.Published, attempts: 1},
		"later":       {decode: consumer.RetryLater(away, time.Millisecond), state: outbox.Published, attempts: 1},
		"after":       {decode: relay.RetryAfter(away, time.Millisecond), state: outbox.Published, attempts: 3},
		"follow-up":   {encode: consumer.Unavailable(away), state: outbox.Published, attempts: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, consumer.Config{Relay: relay.Config{RetryMin: time.Millisecond, BreakerMin: time.Millisecond, PollMax: 50 * time.Millisecond}})
			incoming := outbox.Event[int64]{Type: "coded", Codec: &flakyCodec{c.decode, 2}}
			outgoing := outbox.Event[int64]{Codec: &flakyCodec{c.encode, 2}}
			consumer.Handle(f.Consumer, incoming, func(context.Context, *sql.Tx, int64) error {
				_, err := outgoing.Message("k", 1)
				return err
			})
			ids := f.running(typed(incoming.Type, steps("k", 1))...)
			var got outbox.Standing
			f.awaitStanding(ids[0], "the outcome", func(s outbox.Standing) bool {
				got = s
				return s.State == outbox.Dead || s.State == outbox.Published
			})
			if got.State != c.state || got.Attempts != c.attempts {
				t.Errorf("the message is %s after %d attempts, want %s after %d", got.State, got.Attempts, c.state, c.attempts)
			}
		})
	}
}

func TestTombstoneReachesItsHandler(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	got := new(int64)
	consumer.Handle(f.Consumer, outbox.Event[*int64]{Type: "set"}, func(_ context.Context, _ *sql.Tx, n *int64) error {
		got = n
		return nil
	})
	f.deliver("", outbox.Message{Type: "set"})
	if got != nil {
		t.Error("the handler did not get nil")
	}
	f.deliver("use Event[*int64]", outbox.Message{Type: stepped.Type})
}

func TestTombstoneDiesIfItsHandlerExpectsAValue(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	consumer.Handle(f.Consumer, outbox.Event[*int64]{Type: "set"}, func(_ context.Context, _ *sql.Tx, n *int64) error {
		*n++
		return nil
	})
	f.deliver("nil pointer dereference", outbox.Message{Type: "set"})
}

func TestCodecsOutageDoesNotFailAWholeBatch(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	event := outbox.Event[int64]{Type: "coded", Codec: &flakyCodec{consumer.Unavailable(errors.New("one schema is away")), 1}}
	consumer.HandleBatch(f.Consumer, event, func(context.Context, *sql.Tx, []int64) error { return nil })
	messages := typed(event.Type, steps("k", 1, 2))
	ctx := handling.WithCall(t.Context(), handling.Call{Batch: true})
	errs := f.Publish(ctx, []relay.Message{{Message: messages[0]}, {Message: messages[1]}})
	if !errors.As(errs[1], new(*handling.SplitError)) {
		t.Errorf("got %v, want the batch to be split", errs[1])
	}
}

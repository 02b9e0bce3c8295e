package uitest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// Source is a [receive.Source] that fails with Err. Without one, it delivers its bodies and then stays connected.
type Source struct {
	Bodies  []string
	Loss    *receive.Loss
	Waiting int64
	Err     error
}

func (Source) String() string { return "the queue <orders>" }

// Receive implements [receive.Source].
func (s Source) Receive(ctx context.Context, sink receive.Sink) error {
	if s.Err != nil {
		return s.Err
	}
	for _, body := range s.Bodies {
		if err := sink.Store(ctx, []receive.Delivery{{Topic: "orders", Body: []byte(body)}}); err != nil {
			return err
		}
	}
	if s.Loss != nil {
		if err := receive.MemoryOf(sink).Lost(ctx, *s.Loss); err != nil {
			return err
		}
	}
	sink.Waiting(s.Waiting)
	<-ctx.Done()
	return ctx.Err()
}

// Event returns an outbox's message as a broker has it.
func Event(id uuid.UUID) string {
	return fmt.Sprintf(`{"specversion":"1.0","id":%q,"source":"shop","type":"order.placed","topic":"orders","lane":0,"sequence":"1","data":{}}`, id)
}

// Receive runs a receiver of the consumer "billing" until stop is called or the test ends. It returns when the
// receiver has reported all that the source does.
func Receive(t *testing.T, box *outbox.Outbox, owner string, source Source) (stop func()) {
	t.Helper()
	r := newReceiver(t, box, owner)
	done := func(s outbox.ReceiverState) bool {
		return s.Owner == owner && s.Running && (source.Err != nil && s.Failure != "" || source.Err == nil && s.Waiting == source.Waiting)
	}
	stop = run(t, r, source)
	await.True(t, "the source's work", func() bool { return done(r.State()) })
	// A receiver reports when it starts, and then only every five seconds.
	stop()
	source.Bodies = nil
	stop = run(t, r, source)
	await.True(t, "the receiver's report", func() bool {
		list, _ := box.Receivers(t.Context()) // an error gives no list
		return slices.ContainsFunc(list, done)
	})
	return stop
}

// Hand gives messages with these ids to the consumer "billing", as a producer's relay does without a broker.
func Hand(t *testing.T, box *outbox.Outbox, ids ...uuid.UUID) {
	t.Helper()
	r := newReceiver(t, box, "direct")
	for _, id := range ids {
		if errs := r.Publish(t.Context(), []relay.Message{{Message: outbox.Message{ID: id, Topic: "orders", Type: "order.placed"}}}); errs != nil {
			t.Fatal(errs[0])
		}
	}
	await.True(t, "the receiver's report", func() bool {
		_, _ = r.Publish(t.Context(), nil), r.Close() // Close reports, but gives up after a second
		list, _ := box.Receivers(t.Context())
		return slices.ContainsFunc(list, func(s outbox.ReceiverState) bool { return s.Owner == "direct" })
	})
}

func newReceiver(t *testing.T, box *outbox.Outbox, owner string) *receive.Receiver {
	t.Helper()
	r, err := receive.New(box, receive.Config{Name: "billing", Owner: owner, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func run(t *testing.T, r *receive.Receiver, source Source) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx, source) }()
	stop = sync.OnceFunc(func() {
		if cancel(); <-ended != nil && t.Context().Err() == nil {
			t.Error("the receiver did not start")
		}
	})
	t.Cleanup(stop)
	return stop
}

// Overfill gives the outbox to the consumer "billing", and fills its backlog with the type order.placed.
// One message has failed with "the bank is down".
func Overfill(t *testing.T, box *outbox.Outbox) {
	t.Helper()
	const never = 10_000 * time.Hour
	quiet := slog.New(slog.DiscardHandler)
	c, err := consumer.New(box, consumer.Config{Name: "billing", Logger: quiet, Relay: relay.Config{UntilEmpty: true, RetryMin: never, RetryMax: never}})
	if err != nil {
		t.Fatal(err)
	}
	consumer.Handle(c, outbox.Event[*int]{Type: "order.placed"}, func(context.Context, *sql.Tx, *int) error {
		return errors.New("the bank is down")
	})
	Hand(t, box, uuid.New())
	if err := c.Run(t.Context()); err != nil {
		t.Fatal(err)
	}

	r, err := receive.New(box, receive.Config{Name: "billing", Owner: "east", MaxBacklog: 10, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	var source Source
	for range 20 {
		source.Bodies = append(source.Bodies, Event(uuid.New()))
	}
	run(t, r, source)
	await.True(t, "the report of a full backlog", func() bool {
		list, _ := box.Receivers(t.Context())
		return slices.ContainsFunc(list, func(s outbox.ReceiverState) bool { return s.Full })
	})
}

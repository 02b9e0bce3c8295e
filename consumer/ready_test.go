package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A scriptedSource runs the steps that it gets, until one fails.
type scriptedSource chan func(context.Context, receive.Sink) error

func (scriptedSource) String() string { return "a script" }

func (s scriptedSource) Receive(ctx context.Context, sink receive.Sink) error {
	for {
		select {
		case step := <-s:
			if err := step(ctx, sink); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// wantReadiness checks that c is soon unready for a reason, or ready if that is "".
func wantReadiness(t *testing.T, c *consumer.Consumer, reason string) {
	t.Helper()
	time.Sleep(2 * time.Second)
	got := ""
	if err := c.Ready(t.Context()); err != nil {
		got = err.Error()
	}
	if (got == "") != (reason == "") || !strings.Contains(got, reason) || strings.Contains(got, "sesame") {
		t.Errorf("Ready says %q, want %q and no password", got, reason)
	}
}

// runUntilCleanup runs a new consumer.
func runUntilCleanup(t *testing.T, source receive.Source) *consumer.Consumer {
	t.Helper()
	cfg := consumer.Config{Name: "billing", Source: source, Receive: receive.Config{MaxBacklog: 1, NewIDs: true}}
	c := outboxtest.NewConsumer(t, outboxtest.New(t, outbox.Config{}), cfg)
	consumer.Handle(c, outbox.Event[int]{Topic: "orders", Type: "orders"}, func(context.Context, *sql.Tx, int) error { return nil })
	runReady(t, c)
	return c
}

// runReady runs c until the test ends, and checks that it is unready before and afterwards.
func runReady(t *testing.T, c *consumer.Consumer) {
	t.Helper()
	wantReadiness(t, c, "not running")
	ended := make(chan error)
	go func() { ended <- c.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
		wantReadiness(t, c, "not running")
	})
}

func TestReadyWithoutSource(t *testing.T) {
	bubble.Test(t, func(t *testing.T) { wantReadiness(t, runUntilCleanup(t, nil), "") })
}

func TestReadyAwaitsTheSourcesLogin(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		source := make(scriptedSource)
		c := runUntilCleanup(t, source)
		wantReadiness(t, c, "not connected")
		source <- func(context.Context, receive.Sink) error { return errors.New("sesame is the wrong password") }
		wantReadiness(t, c, "the receiver fails")
		source <- func(_ context.Context, sink receive.Sink) error {
			sink.Waiting(-1) // as on standby
			return nil
		}
		wantReadiness(t, c, "")
	})
}

// A full backlog must not hold up the rollout that would cure it.
func TestReadyAtTheBacklogLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		source := make(scriptedSource)
		c := runUntilCleanup(t, source)
		wantReadiness(t, c, "not connected")
		if err := uitest.Operator(t, c.Outbox(), "").Pause(t.Context(), outbox.Scope{}, 0); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for range 2 {
			source <- func(ctx context.Context, sink receive.Sink) error {
				return sink.Store(ctx, []receive.Delivery{{Topic: "orders", Body: []byte("1")}})
			}
		}
		wantReadiness(t, c, "")
		if !c.Receiver().State().Full {
			t.Error("the backlog is not full")
		}
	})
}

func TestReadyDuringASlowHandler(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		slow := func(ctx context.Context, _ relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
			time.Sleep(3 * time.Minute) // outside the transaction, which would block all other writers
			return next(ctx)
		}
		c := outboxtest.NewConsumer(t, outboxtest.New(t, outbox.Config{}), consumer.Config{Name: "billing"})
		c.Use(slow)
		consumer.Handle(c, stepped, func(context.Context, *sql.Tx, int64) error { return nil })
		c.Configure(stepped.Type, consumer.Settings{Timeout: 5 * time.Minute})
		uitest.Put(t, c.Outbox(), outbox.Message{Topic: "steps", Type: stepped.Type, Payload: []byte("1")})
		runReady(t, c)
		for range 20 {
			wantReadiness(t, c, "")
			time.Sleep(10 * time.Second)
		}
	})
}

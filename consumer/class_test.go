package consumer_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/relay"
)

var exported = outbox.Event[int64]{Topic: "steps", Type: "exported"}

func hang(ctx context.Context, _ *sql.Tx, _ int64) error {
	<-ctx.Done()
	return ctx.Err()
}

// Each of several handlers is a class of its own, also behind a router.
func TestHandlersAreClasses(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	routed, err := router.New(router.Route{Pattern: "steps", Publisher: f.Consumer})
	f.must(err)
	want := func(topic, messageType string, want relay.Class) {
		t.Helper()
		got := routed.Classify(topic, messageType)
		if got.Name != want.Name || got.CountsTimeouts != want.CountsTimeouts || got.CountsTimeouts != (got.Rules != nil) {
			t.Errorf("Classify(%q, %q) = %+v, want %+v", topic, messageType, got, want)
		}
	}
	want("steps", "stepped", relay.Class{CountsTimeouts: true})
	consumer.Handle(f.Consumer, exported, hang)
	want("steps", "stepped", relay.Class{Name: "stepped", CountsTimeouts: true})
	want("steps", "unknown", relay.Class{Name: "unknown", CountsTimeouts: true})
	want("other", "stepped", relay.Class{})
}

func TestSlowHandlerSpendsAttempts(t *testing.T) {
	f := newFixture(t, consumer.Config{Relay: relay.Config{MaxAttempts: 2, PublishTimeout: 100 * time.Millisecond, RetryMin: time.Millisecond}})
	consumer.Handle(f.Consumer, exported, hang)
	f.must(f.Outbox().InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := exported.Enqueue(ctx, f.Outbox(), tx, "report", 1)
		return err
	}))
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- f.Run(ctx) }()
	var dead []outbox.Parked
	await.True(t, "the message to die", func() bool {
		dead, _ = f.Outbox().Parked(t.Context(), outbox.Filter{States: []string{outbox.Dead}}, 0, 1)
		return len(dead) == 1
	})
	stop()
	f.must(<-done)
	if m := dead[0]; m.Attempts != 2 || !strings.Contains(m.Reason, "the handler took longer than its timeout, 100ms") {
		t.Errorf("dead after %d attempts with the reason %q, want 2 and the timeout", m.Attempts, m.Reason)
	}
}

// If the time runs out before the handler begins, that is not the message's fault.
func TestTimeoutBeforeTheHandlerIsAnOutage(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if errs := f.Publish(ctx, []relay.Message{{Message: steps("k", 1)[0]}}); !relay.IsUnavailable(errs[0]) {
		t.Errorf("got %v, want an error that is marked as unavailable", errs[0])
	}
}

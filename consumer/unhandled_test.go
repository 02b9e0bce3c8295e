package consumer_test

import (
	"context"
	"database/sql"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

func TestNewTypeWaitsForTheDeploy(t *testing.T) {
	old := newFixture(t, consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
	old.receive(append(typed(exported.Type, steps("k", 1)), steps("k", 2)...)...)
	stop := old.run()
	if m := old.awaitParked(outbox.Retry); m.Attempts != 0 || !strings.Contains(m.Reason, "waits 1h0m0s for a deploy") {
		t.Errorf("got %d attempts and the reason %q, want none and the wait", m.Attempts, m.Reason)
	}
	old.receive(steps("other", 1)...)
	await.True(t, "a known type of another key", func() bool { return old.effects("other") == "1" })
	stop()

	c, err := consumer.New(old.Outbox(), consumer.Config{Name: old.Name()})
	old.must(err)
	var got []int64
	for _, event := range []outbox.Event[int64]{stepped, exported} {
		consumer.Handle(c, event, func(_ context.Context, _ *sql.Tx, n int64) error {
			got = append(got, n)
			return nil
		})
	}
	if err := outboxtest.Deliver(t.Context(), c); err != nil || len(got) != 2 || got[0] != 1 {
		t.Errorf("after the deploy: got %v, %v, want 1 and 2", got, err)
	}
}

func TestUnknownTypeEndsUpDead(t *testing.T) {
	for _, wait := range []time.Duration{consumer.NoWait, 50 * time.Millisecond} {
		f := newFixture(t, consumer.Config{UnknownWait: wait, Relay: relay.Config{BreakerMin: time.Millisecond, BreakerMax: 10 * time.Millisecond}})
		f.receive(typed("other", steps("k", 1))...)
		f.run()
		if m := f.awaitParked(outbox.Dead); m.Attempts != 1 || !strings.Contains(m.Reason, `no handler has the type "other": add one`) {
			t.Errorf("with the wait %v: got %d attempts and the reason %q", wait, m.Attempts, m.Reason)
		}
	}
}

func TestSkipsAreLogged(t *testing.T) {
	var log strings.Builder
	c, err := consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{Name: "billing", SkipUnknown: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	c.Ignore("boring")
	if err := outboxtest.Deliver(t.Context(), c, append(typed("new", steps("a", 1, 2)), typed("boring", steps("b", 1))...)...); err != nil {
		t.Fatal(err)
	}
	if got := log.String(); !strings.Contains(got, "message is skipped") || !strings.Contains(got, "type=new total=1") || strings.Contains(got, "boring") {
		t.Errorf("want a line about the new type, and none about the ignored one:\n%s", got)
	}
}

// Stored messages may lack the outbox's mark. Then only the inbox shows that they were received.
// Here, an instance that knows the type has handled the message, and has dropped its receipt.
func TestUnmarkedMessageWasHandledElsewhere(t *testing.T) {
	f := newFixture(t, consumer.Config{Source: unusedSource{}})
	f.wantVerdict(steps("k", 1), "done")
	f.wantVerdict(exports(1), "done")  // the same id, with a type that has no handler
	f.wantVerdict(exports(2), "retry") // it may be a job that another program has enqueued
}

func TestJobWithoutAHandler(t *testing.T) {
	job := exports(1)
	job[0].Headers = map[string]string{"outbox-job": "1"}
	cfg := consumer.Config{Source: unusedSource{}, SkipUnknown: true}
	newFixture(t, cfg).wantVerdict(job, "retry")
	removed := newFixture(t, cfg)
	removed.Ignore(exported.Type)
	removed.wantVerdict(job, "done")
}

func TestJobsAreMarked(t *testing.T) {
	o := outboxtest.New(t, outbox.Config{Prefix: "billing"})
	c, err := consumer.New(o, consumer.Config{Name: "billing", Source: unusedSource{}})
	if err != nil {
		t.Fatal(err)
	}
	consumer.Handle(c, exported, func(context.Context, *sql.Tx, int64) error { return nil })
	for messageType, want := range map[string]string{exported.Type: `{"outbox-job":"1"}`, "outgoing": "{}"} {
		id := uuid.New()
		err := o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := o.Enqueue(ctx, tx, outbox.Message{ID: id, Topic: "jobs", Type: messageType})
			return err
		})
		if got, _, failed := o.Content(t.Context(), id, false); err != nil || failed != nil || got.Headers != want {
			t.Errorf("the type %s has the headers %s (%v, %v), want %s", messageType, got.Headers, err, failed, want)
		}
	}
}

func TestRemovedTypeIsSkippedInTheEnd(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, consumer.Config{SkipUnknown: true})
		f.must(control.Announce(t.Context(), engine.Of(f.Outbox()), f.Outbox().DB(), []string{exported.Type}))
		f.receive(typed(exported.Type, steps("k", 1))...)
		stop := f.run()
		if m := f.awaitParked(outbox.Retry); m.Attempts != 0 || !strings.Contains(m.Reason, "another instance") {
			t.Errorf("got %d attempts and the reason %q, want none and the wait", m.Attempts, m.Reason)
		}
		stop()
		<-time.After(control.AnnouncementLasts)
		f.receive(steps("k", 2)...)
		defer f.run()()
		await.True(t, "the key to go on", func() bool { return f.effects("k") == "2" })
	})
}

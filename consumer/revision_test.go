package consumer_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func TestEarlyMessagesWait(t *testing.T) {
	f := newFixture(t, consumer.Config{Revisions: true, SkipUnknown: true})
	messages := append(steps("k", 5, 3, 6, 1, 4, 2), steps("other", 1)...)
	messages[1].Type = "unknown" // it is skipped, but leaves no gap
	f.deliver("", messages...)
	f.want("k", "1 2 4 5 6")
	f.want("other", "1")
}

func TestMissingRevision(t *testing.T) {
	level.Large(t)
	for name, c := range map[string]struct {
		remedy func(f *fixture)
		want   string
	}{
		"Arrives": {func(f *fixture) { f.deliver("waits", steps("k", 2)...) }, "1 2 3 4"},
		"Skip":    {func(f *fixture) { f.must(errors.Join(f.Skip(f.t.Context(), "k", 2), f.Skip(f.t.Context(), "k", 1))) }, "1 3 4"},
		"Discard": {func(f *fixture) {
			f.discard(steps("k", 3)[0])
			f.deliver("revision 4 waits for revision 2") // the discard gives up only its own revision
			f.deliver("waits", steps("k", 2)...)
		}, "1 2 4"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, consumer.Config{Revisions: true})
			f.deliver("revision 3 waits for revision 2", steps("k", 1, 3, 4)...)
			f.want("k", "1")
			c.remedy(f)
			f.requeue()
			f.deliver("")
			f.want("k", c.want)
		})
	}
}

func TestDiscardedRevisionLetsItsKeyGoOn(t *testing.T) {
	for reason, arrival := range map[string][]int64{"poison": {1, 2, 3, 4}, "revision 2, message": {4, 3, 2, 1}} {
		f := newFixture(t, consumer.Config{Revisions: true})
		f.fault = func(m relay.Message) error {
			if m.Revision == 2 {
				return consumer.Permanent(errors.New("poison"))
			}
			return nil
		}
		f.deliver(reason, steps("k", arrival...)...)
		f.requeue()
		f.deliver(reason) // nothing passes the poison while it is parked
		f.want("k", "1")
		f.discard(steps("k", 2)[0])
		f.requeue()
		f.deliver("")
		f.want("k", "1 3 4")
	}
}

func TestSecondMessageOfARevisionIsDead(t *testing.T) {
	f := newFixture(t, consumer.Config{Revisions: true, Relay: relay.Config{InboxRetention: 200 * time.Hour}})
	old := steps("k", 1)[0] // the inbox may have forgotten that it was handled
	old.ID, old.Headers = uuid.New(), map[string]string{"origintime": "2020-01-01T00:00:00Z"}
	f.deliver("", steps("k", 1)[0], old)
	f.must(errors.Join(f.Publish(t.Context(), []relay.Message{{Message: steps("k", 1)[0]}})...)) // a duplicate
	other := steps("k", 1)[0]
	other.ID = uuid.New()
	f.deliver("past revision 1", other)
	f.want("k", "1")
}

func TestDiscardedTimeoutLetsItsKeyGoOn(t *testing.T) { bubble.Test(t, testDiscardedTimeout) }

func testDiscardedTimeout(t *testing.T) {
	f := newFixture(t, consumer.Config{Revisions: true})
	consumer.Handle(f.Consumer, exported, hang)
	f.Configure(exported.Type, consumer.Settings{Timeout: 100 * time.Millisecond, MaxAttempts: 1})
	messages := steps("k", 1, 2, 3)
	messages[1].Type = exported.Type
	f.deliver("took longer than its timeout, 100ms", messages...)
	f.discard(messages[1])
	f.deliver("")
	f.want("k", "1 3")
}

// A failure must be recorded although the call's context has ended.
func TestFailureIsRecordedAfterTheCall(t *testing.T) {
	f := newFixture(t, consumer.Config{Revisions: true})
	ctx, end := context.WithCancel(t.Context())
	defer end()
	f.fault = func(m relay.Message) error {
		if m.Revision == 1 {
			end()
			return ctx.Err()
		}
		return nil
	}
	// The outbox does not hold the message, as after a discard.
	if errs := f.Publish(ctx, []relay.Message{{Message: steps("k", 1)[0]}}); errs[0] == nil {
		t.Fatal("the handler has succeeded")
	}
	f.deliver("", steps("k", 2)...)
	f.want("k", "2")
}

// shuffled is a source without order. It reports whether it may run.
type shuffled struct {
	allowed bool
	report  chan<- bool
}

func (shuffled) String() string { return "a queue without order" }

func (s shuffled) AllowUnordered() receive.Source { return shuffled{true, s.report} }

func (s shuffled) Receive(ctx context.Context, _ receive.Sink) error {
	s.report <- s.allowed
	<-ctx.Done()
	return nil
}

func TestRevisionsAllowAnUnorderedSource(t *testing.T) {
	for _, revisions := range []bool{false, true} {
		allowed := make(chan bool, 1)
		stop := newFixture(t, consumer.Config{Revisions: revisions, Source: shuffled{report: allowed}}).run()
		if got := <-allowed; got != revisions {
			t.Errorf("Revisions is %v, and the source was allowed: %v", revisions, got)
		}
		stop()
	}
}

func TestOldMessageWithATakenRevisionIsNotDropped(t *testing.T) {
	f := newFixture(t, consumer.Config{Revisions: true, Relay: relay.Config{InboxRetention: 30 * 24 * time.Hour}})
	f.deliver("", steps("k", 1)...)
	other := relay.Message{Message: steps("k", 1)[0]}
	other.ID[0]++
	other.Headers = map[string]string{"origintime": time.Now().Add(-8 * 24 * time.Hour).Format(time.RFC3339)}
	if errs := f.Publish(t.Context(), []relay.Message{other}); !relay.IsPermanent(errs[0]) {
		t.Errorf("got %v, want a permanent error", errs[0])
	}
}

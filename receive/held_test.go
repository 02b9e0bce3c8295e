package receive_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling/hold"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func (f *fixture) count(n int64) {
	f.calls <- func(_ context.Context, sink receive.Sink) error { sink.Waiting(n); return nil }
	time.Sleep(10 * time.Second) // for the report
}

// In each case a message has been on its way for minutes, although an instance counts as caught up. A catch-up that
// begins later must not put a newer message of its key before it.
func TestCatchUpDoesNotTrustEveryReport(t *testing.T) {
	for name, mislead := range map[string]func(*testing.T, *fixture){
		"a standby does not see what another instance holds": func(t *testing.T, f *fixture) {
			t.Helper()
			f.count(1)
			startOn(t, f.o, receive.Config{}).count(0)
		},
		"other keys pass it": func(_ *testing.T, f *fixture) {
			f.calls <- func(ctx context.Context, _ receive.Sink) error {
				passthrough.ReportByKey(ctx)
				passthrough.ReportCaughtUp(ctx, time.Now())
				return nil
			}
			f.count(-1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := newShipper(t)
				p.ship("k") // before the consumer
				f := start(t, receive.Config{})
				f.join()
				slow := p.ship("k")
				time.Sleep(2 * time.Minute)
				mislead(t, f)
				since := time.Now()
				p.ship("k")
				f.catchUp(p, receive.CatchUpOptions{Since: since})
				f.store(slow...)
				f.wantStepsByKey(map[string][]int{"k": {2, 3}})
			})
		})
	}
}

func TestStandbyDatesALossByTheActiveInstance(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		active := start(t, receive.Config{})
		active.join()
		held := time.Now()
		active.count(1)
		time.Sleep(2 * time.Minute)
		standby := startOn(t, active.o, receive.Config{})
		standby.count(0)
		standby.noticeLoss(receive.Loss{})
		if got := standby.losses(); len(got) != 1 || got[0].Since.After(held) {
			t.Errorf("got %+v, want a loss since %v", got, held)
		}
	})
}

func TestHoldIsBackpressure(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startOn(t, outboxtest.New(t, outbox.Config{}), receive.Config{})
		f.join()
		h, err := hold.Take(t.Context(), f.o, nil)
		f.must(err)
		stored := f.offer(step(t, "k", 1))
		errs := f.r.Publish(t.Context(), []relay.Message{{Message: outbox.Message{ID: uuid.New(), Topic: "t", Type: "t"}}})
		if len(errs) != 1 || !relay.IsBackpressure(errs[0]) {
			t.Errorf("a relay gets %v, want backpressure", errs)
		}
		time.Sleep(time.Minute)
		if s := f.r.State(); s.Stored > 0 || s.Failure != "" {
			t.Errorf("got %+v, want a receiver that waits", s)
		}
		h.Release(t.Context())
		f.must(<-stored)
		f.wantSteps(1)
	})
}

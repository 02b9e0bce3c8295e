package relay_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// queueing waits, and then uses the permit as the built-in publishers do.
func queueing(wait func() time.Duration) answer {
	return func(ctx context.Context, m relay.Message) error {
		time.Sleep(wait())
		if !passthrough.PermitOf(ctx).Use(m.Deadline) {
			return passthrough.ErrRecalled
		}
		return nil
	}
}

func TestRecalledMessageGetsARaisedTTL(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.must(c.op.Expire(t.Context(), payments, 5*time.Second))
		c.fill("payments", 1, 1)
		free := time.Now().Add(7 * time.Second)
		b, e := &broker{answer: queueing(func() time.Duration { return time.Until(free) })}, &events{}
		defer run(t, c.o, b, relay.Config{Observer: e})()
		time.Sleep(time.Second)
		c.must(c.op.Expire(t.Context(), payments, time.Hour))
		time.Sleep(time.Minute)
		if len(b.got()) != 1 {
			t.Errorf("published %d, expired %d; want it published", len(b.got()), count[relay.Expired](e))
		}
	})
}

func TestWrappersDeadlineRecallsNothing(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.must(c.op.Pause(t.Context(), outbox.Scope{Topic: "unrelated"}, 0))
		c.fill("payments", 2, 1)
		time.Sleep(2 * time.Minute)
		b := &broker{answer: queueing(func() time.Duration { return time.Millisecond })}
		p := relay.Wrap(b, func(ctx context.Context, ms []relay.Message, next relay.Publisher) []error {
			ms = slices.Clone(ms)
			for i := range ms {
				ms[i].Deadline = ms[i].CreatedAt.Add(time.Minute)
			}
			return next.Publish(ctx, ms)
		})
		stop := run(t, c.o, p, relay.Config{})
		time.Sleep(20 * time.Second)
		stop()
		if b.calls != 2 || len(b.got()) != 2 {
			t.Errorf("%d calls, %d published; want 2 of each", b.calls, len(b.got()))
		}
	})
}

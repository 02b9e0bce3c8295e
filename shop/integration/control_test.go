package integration_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// Nothing wakes a shop after a resume, and no sweep sees a shelf. So the shop must look by itself, and must not sleep.
func testControls(t *testing.T, s *site, boxes []*outbox.Outbox) {
	ctx, e := t.Context(), s.entry("a", "a")
	e.Sleep = 50 * time.Millisecond
	var polls atomic.Int64
	e.Relay.Observer = relay.ObserverFunc(func(event relay.Event) {
		if _, ok := event.(relay.Polled); ok {
			polls.Add(1)
		}
	})
	for _, scope := range []outbox.Scope{{Topic: "orders"}, {}} {
		o := boxes[0]
		operator, err := o.As("ada", "")
		s.must(err)
		s.must(operator.Pause(ctx, scope, 0))
		id := s.send(o, 0)
		sh, stop := s.run(shop.Config{Stats: true}, e)
		await.True(t, "the shop to show the pause", func() bool {
			status := sh.Status()
			return len(status) == 1 && len(status[0].Controls) == 1 && status[0].Controls[0].Paused
		})
		await.True(t, "the shop to confirm the pause", func() bool {
			relays, _ := o.Relays(ctx)
			ob, err := o.Obedience(ctx)
			return len(relays) > 0 && err == nil && len(ob.Pending)+len(ob.Unaware) == 0
		})
		// Each poll is a chance to publish the message, or to fall asleep.
		polls.Store(0)
		await.True(t, "polls during the pause", func() bool { return polls.Load() >= 15 || sh.Status()[0].Asleep })
		if _, published := s.broker.Load(id); published || sh.Status()[0].Asleep {
			t.Fatalf("during the pause of %v, the shop has published (%v) or sleeps", scope, published)
		}
		_, err = operator.Resume(ctx, scope)
		s.must(err)
		s.arrival(id)
		await.True(t, "a sleep after the resume", func() bool { return sh.Status()[0].Asleep })
		stop()
	}
}

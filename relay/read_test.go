package relay_test

import (
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// dueBacklog leaves n payments of five keys parked and due.
func (c *controlled) dueBacklog(n int) {
	c.t.Helper()
	c.must(c.op.Pause(c.t.Context(), payments, 0))
	c.fill("payments", n, 5)
	c.must(newRelay(c.t, c.o, &broker{}, relay.Config{}).Drain(c.t.Context(), nil))
	c.resume(payments)
}

func TestDueAndReadyBacklogsTakeTurns(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.dueBacklog(400)
		c.fill("orders", 400, 5)
		b := &broker{ordered: true}
		c.must(newRelay(t, c.o, b, relay.Config{Batch: 20}).Drain(t.Context(), nil))
		b.wantAll(t, "payments", 400)
		b.wantAll(t, "orders", 400)
		orders := slices.DeleteFunc(b.got()[:400], func(m relay.Message) bool { return m.Topic != "orders" })
		if n := len(orders); n < 100 || n > 300 {
			t.Errorf("%d of the first 400 messages were ready ones, want about half", n)
		}
	})
}

func TestReadyMessagesAreNotParkedBehindDrainingKeys(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.dueBacklog(400)
		c.fill("payments", 400, 5)
		c.delay("settle", time.Millisecond) // publishing is quicker, so reads go deep
		c.count()
		b := &broker{ordered: true}
		c.must(newRelay(t, c.o, b, relay.Config{Batch: 20}).Drain(t.Context(), nil))
		if got := len(b.got()); got != 800 {
			t.Fatalf("%d messages were accepted, want 800", got)
		}
		if reads := c.count()["due"]; reads > 30 {
			t.Errorf("%d reads of due messages, want little more than the 20 for those that were parked", reads)
		}
	})
}

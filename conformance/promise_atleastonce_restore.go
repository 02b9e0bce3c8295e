package conformance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

var dumpedAndRestored = Scenario{
	Name:    "Restore/DumpedAndRestored",
	Promise: "a dump taken during delivery works when restored elsewhere: no unpublished message is lost, and order per key holds",
	Needs:   []Need{Restorable},
	run: func(t *trial) {
		// Prepare published, dead, held, retried, delayed and ready messages for the dump, and a
		// relay in the middle of a batch.
		t.broker.when(ofKey("dead"), refuse(relay.Permanent(errors.New("never"))))
		t.broker.when(ofKey("retry"), refuse(errors.New("not yet")))
		middle := t.gate()
		first := t.start(func(c *relay.Config) {
			c.RetryMin, c.RetryMax, c.MaxAttempts = longTime, longTime, 1000
		})
		t.produce(load{messages: 300, keys: 30, unkeyed: 10})
		t.enqueue("dead", 3)
		t.enqueue("retry", 3)
		t.await("a dead message, a retry and what they hold back", func() bool {
			s := t.stats()
			return s.Dead == 1 && s.Retry == 1 && s.Held == 4 && s.Ready == 0
		})
		stalled := t.broker.when(anyMessage, after(middle, acceptIt))
		t.produce(load{messages: 200, keys: 30, perTx: 50})
		t.enqueueAll(t.delayed("delayed", time.Hour))
		t.await("a batch to be under way", func() bool { return stalled.seen() > 0 })
		// Some of the batch is accepted; the relay dies before it settles.
		some := stalled.seen()
		middle.open()
		t.await("some of the batch to be accepted", func() bool { return stalled.seen() >= some && t.broker.count() > 300 })
		first.kill()
		stalled.remove()

		before := t.stats()
		t.useCopy(t.restore())
		s := t.stats()
		if s.Ready != before.Ready || s.Scheduled != before.Scheduled || s.Retry != before.Retry || s.Held != before.Held || s.Dead != before.Dead {
			t.fail("the copy has other counts than the original:\n    copy %+v\noriginal %+v", s, before)
		}

		t.expire(t.box, first.name)

		// Producers continue on the copy, including with the blocked keys.
		t.broker.mu.Lock()
		t.broker.rules = nil // the broker now accepts everything
		t.broker.mu.Unlock()
		t.produce(load{messages: 100, keys: 30})
		t.enqueue("dead", 2)
		t.enqueue("retry", 2)
		t.startMany(2)
		t.requeueParked()
		t.finish()
		n := t.replay(everything)
		if n < t.broker.count()/2 {
			t.fail("the copy keeps %d of %d published messages as done, want at least half", n, t.broker.count())
		}
	},
}

// restore dumps the scenario's tables, and restores them elsewhere until the scenario ends.
func (t *trial) restore() *Copy {
	copied, err := t.target.Restore(t.ctx, t.tables)
	t.must(err, "dump and restore")
	t.onCleanup(func() {
		if err := copied.Remove(context.WithoutCancel(t.ctx)); err != nil {
			t.error("remove the restored copy: %v", err)
		}
	})
	return copied
}

// useCopy makes the rest of the scenario use a restored copy.
func (t *trial) useCopy(copied *Copy) {
	own := *t.target
	own.Open, own.As = copied.Open, nil
	t.target = &own
	t.use(t.open())
	t.must(t.box.Check(t.ctx), "check the restored copy")
}

var subscriberFollowsRestore = Scenario{
	Name:    "Restore/SubscribersGoOn",
	Promise: "a subscriber of a restored producer gets the new messages under numbers that it has passed, and repeats no effect",
	Needs:   []Need{Restorable},
	lanes:   2,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		a, b := keyInLane(0), keyInLane(1)
		m.visit("before the dump", c.ship(a, b)...)
		dumped := c.send(c.next(orders, b, b)...)
		copied := t.restore()
		m.visit("after the dump", slices.Concat(dumped, c.ship("", "", ""))...)

		t.useCopy(copied)
		c.readAt(t)
		m.visit("with a shorter log", c.ship(a)...)
		m.visit("after a restore", c.ship(a, b)...)
	},
}

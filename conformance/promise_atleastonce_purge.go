package conformance

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var purgeOnlyDone = Scenario{
	Name:    "Purge/OnlyDone",
	Promise: "a purge removes only done messages that are old enough, within its limit, while producers and relays run",
	lanes:   1,
	run: func(t *trial) {
		old := time.Now()
		n := t.size(20_000, 3000)
		t.fill(t.box, n, true)
		second := t.second() // its done messages must survive
		t.fill(second, 10, true)
		// Put a message into each state.
		lease := t.hold()
		t.enqueueAll(t.message("retry"), t.message("retry"), t.message("dead"), t.message("dead"), t.message(""))
		rows := t.ready()
		t.settle(lease, dialect.Settlement{
			Hold: []dialect.Ref{rows[1].Ref(), rows[3].Ref()},
			Failed: []dialect.Failure{
				{Ref: rows[0].Ref(), Attempts: 1, Delay: time.Hour, Blocking: true, Reason: "not yet"},
				{Ref: rows[2].Ref(), Attempts: 1, Dead: true, Blocking: true, Reason: "never"},
			},
		})
		t.enqueueAll(t.delayed("delayed", time.Hour))
		t.release(lease)

		if n, err := t.operator.Purge(t.ctx, time.Since(old)+time.Hour, 0); err != nil || n != 0 {
			t.error("a purge with a retention above every message's age removed %d, want 0 (error: %v)", n, err)
		}
		// Run purges with a limit while producers and a relay are active.
		const most = 200
		r := t.start(func(c *relay.Config) { c.MaxAttempts = 1000 })
		stop := t.keepProducing(10, 5)
		t.await("producers and a relay to be at work", func() bool { return t.broker.count() > 50 })
		purged := 0
		for range n / most / 2 {
			got, err := t.store().Purge(t.ctx, t.db, 0, most)
			t.must(err, "purge")
			if got > most {
				t.fail("a purge with a limit of %d removed %d messages", most, got)
			}
			purged += got
		}
		if purged < n/2-most {
			t.error("purges with a limit of %d removed %d of %d done messages, want about half", most, purged, n)
		}
		committed, _, _ := stop()
		t.note("%d transactions committed during the purges", committed)
		t.awaitAllBut(5)
		r.stop()
		// Purge the rest in one call. It must remove only done messages.
		before := t.snapshot()
		if _, err := t.operator.Purge(t.ctx, 0, 0); err != nil {
			t.error("purge: %v", err)
		}
		if after := t.snapshot(); after != before {
			t.error("a purge changed the waiting messages:\nbefore %s\n after %s", before, after)
		}
		t.expect("messages replayed after all were purged", t.replay(everything), 0)
		if n, err := second.Replay(t.ctx, everything, 0); err != nil || n != 10 {
			t.error("a purge of one outbox left %d of the other's 10 done messages: %v", n, err)
		}
		// The pending messages are still delivered.
		t.requeueParked()
		t.start()
		t.finish()
	},
}

// awaitAllBut waits until all but n of the committed messages are published and
// nothing is ready.
func (t *trial) awaitAllBut(n int) {
	t.await("all but the parked messages to be published", func() bool {
		return t.broker.count() >= len(t.committedIDs())-n && t.stats().Ready == 0
	})
}

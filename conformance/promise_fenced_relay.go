package conformance

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var staleOwner = Scenario{
	Name:    "Relay/StaleOwnerChangesNothing",
	Promise: "once another relay has claimed the lane, the first owner's settle, extend, surface and release change nothing",
	lanes:   1,
	run: func(t *trial) {
		messages := t.enqueue("k", 4)
		t.enqueueAll(t.delayed("k", time.Millisecond))
		t.await("the scheduled message to be due", func() bool {
			list := t.parkedOf(t.box)
			return len(list) == 1 && list[0].DueIn.V < 0
		})

		old := t.claim(t.box, "old", leaseTime)
		t.endLease(old)
		rows := t.ready()
		if len(rows) != len(messages) {
			t.fail("%d of %d messages are ready", len(rows), len(messages))
		}
		t.awaitClaim(t.box, "new", longTime)
		before := t.snapshot()

		fails := func(what string, ok bool, err error) {
			if err != nil {
				t.error("the old owner's %s: %v", what, err)
			}
			if ok {
				t.error("the old owner (epoch %d) was told that its %s took effect", old.Epoch, what)
			}
			if after := t.snapshot(); after != before {
				t.error("the old owner's %s changed the tables:\nbefore %s\n after %s", what, before, after)
				before = after
			}
		}
		one, two, three, four := rows[0].Ref(), rows[1].Ref(), rows[2].Ref(), rows[3].Ref()
		for _, s := range []struct {
			what       string
			settlement dialect.Settlement
		}{
			{"settle of a published message", dialect.Settlement{Archive: true, Published: []dialect.Ref{one}}},
			{"settle without archive", dialect.Settlement{Published: []dialect.Ref{one, two}}},
			{"hold", dialect.Settlement{Hold: []dialect.Ref{two}}},
			{"retry", dialect.Settlement{Failed: []dialect.Failure{{Ref: three, Attempts: 1, Delay: time.Hour, Blocking: true, Reason: "stale"}}}},
			{"dead", dialect.Settlement{Failed: []dialect.Failure{{Ref: four, Attempts: 1, Dead: true, Blocking: true, Reason: "stale"}}}},
		} {
			ok, err := t.store().Settle(t.ctx, t.db, old, time.Minute, s.settlement)
			fails(s.what, ok, err)
		}
		ok, err := t.store().Extend(t.ctx, t.db, old, time.Minute)
		fails("extend", ok, err)
		_, ok, err = t.store().Surface(t.ctx, t.db, old, 10)
		fails("surface", ok, err)
		fails("release", false, t.store().Release(t.ctx, t.db, old))
		if _, ok, err := t.store().Claim(t.ctx, t.db, 0, "third", time.Second); err != nil || ok {
			t.error("after the old owner's release, a third relay's claim returned %v, %v; want false", ok, err)
		}
	},
}

var pausedRelayIsFenced = Scenario{
	Name:    "Relay/PausedRelayIsFenced",
	Promise: "a relay that resumes after its lease expired changes nothing in the lanes it lost",
	Needs:   []Need{Children, Pausing},
	lanes:   1,
	run: func(t *trial) {
		messages := t.enqueue("k", 5)
		// A process frozen in a heartbeat or a confirmation would block everyone on a single-writer engine.
		frozen := t.spawn(childWith{stopAt: atPublished, config: func(c *relay.Config) { c.Heartbeat = relay.NoHeartbeat }})
		frozen.awaitStop()
		t.awaitConfirmed(frozen.name)
		frozen.freeze()
		// Resume the old owner while the next owner is in the middle of its first publish.
		middle := t.gate()
		again := t.broker.when(anyMessage, after(middle, acceptIt))
		next := t.start()
		t.await("another relay to claim the lane of the paused one and publish", func() bool {
			return len(eventsOf[relay.Claimed](next)) > 0 && again.seen() > 0
		})
		frozen.proceed()
		frozen.resume()
		t.await("the paused relay to settle, or to find its lease lost", func() bool { return frozen.saw("LeaseLost")+frozen.saw("Settled") > 0 })
		if s := t.stats(); s.Ready+s.Retry+s.Held != int64(len(messages)) {
			t.error("the paused relay's settle took effect: %d of %d messages wait while their new owner publishes them", s.Ready+s.Retry+s.Held, len(messages))
		}
		if frozen.saw("LeaseLost") == 0 {
			t.error("the paused relay was told that its settle took effect")
		}
		middle.open()
		again.remove()
		t.enqueue("k", 5)
		t.finish()
	},
}

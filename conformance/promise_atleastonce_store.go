package conformance

import (
	"errors"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var twoDatabases = Scenario{
	Name:    "Store/TwoDatabases",
	Promise: "two outboxes with the same ids, owners and lanes are settled separately; each rejects the other's leases",
	lanes:   1,
	run: func(t *trial) {
		other := t.second()
		tables := other.Tables()
		otherBroker := newBroker()

		// Both outboxes get the same ids, and each has its own broker.
		messages := t.spread(200, inTurn(20))
		t.must(errors.Join(t.tryEnqueue(t.box, messages...), commitTo(t.ctx, other, messages...)), "enqueue in both outboxes")

		// Settle with a lease of the other outbox: lane, owner and rows match, and only the epoch differs.
		t.claim(t.box, "same", leaseTime)
		mine := t.claim(t.box, "same", leaseTime) // its epoch is now one higher than in the other outbox
		theirs := t.claim(other, "same", time.Minute)
		if theirs.Epoch == mine.Epoch {
			t.fail("both lanes have epoch %d, though one was claimed twice and the other once", mine.Epoch)
		}
		rows := t.ready()
		ok, err := other.Store().Settle(t.ctx, t.db, mine, time.Minute, dialect.Settlement{Published: refs(rows)})
		t.must(err, "settle in the other")
		if s, err := other.Stats(t.ctx); ok || err != nil || s.Ready != int64(len(messages)) {
			t.error("a settle in the second outbox under a lease of the first returned %v and left %d of %d messages, want false and all (error: %v)", ok, s.Ready, len(messages), err)
		}
		t.must(other.Store().Release(t.ctx, t.db, theirs), "release")
		t.release(mine)
		// A settle under a released lease is refused too.
		ok, err = t.store().Settle(t.ctx, t.db, mine, time.Minute, dialect.Settlement{Published: refs(rows)})
		if err != nil || ok || t.stats().Ready != int64(len(messages)) {
			t.error("a settle after the release returned %v and left %d of %d messages, want false and all (error: %v)", ok, t.stats().Ready, len(messages), err)
		}

		// Now run a relay on each outbox, both with the same owner.
		same := func(c *relay.Config) { c.Owner = "same" }
		first := t.start(same)
		t.awaitDelivered()
		if s, err := other.Stats(t.ctx); err != nil || s.Ready != int64(len(messages)) || otherBroker.count() != 0 {
			t.error("the relay of the first outbox left %d of the second's %d messages: %v", s.Ready, len(messages), err)
		}
		second := t.startWith(relayWith{tables: &tables, publisher: publisher{otherBroker, "second"}, config: same})
		t.await("the second outbox to be empty", func() bool {
			s, err := other.Stats(t.ctx)
			t.must(err, "stats")
			return s.Ready == 0 && otherBroker.count() >= len(messages)
		})
		// Had a settle reached the wrong outbox, restarted relays would publish its messages again.
		first.stop()
		second.stop()
		t.start(same)
		t.startWith(relayWith{tables: &tables, publisher: publisher{otherBroker, "second again"}, config: same})
		more := t.message("a")
		t.must(commitTo(t.ctx, other, more), "enqueue in the second outbox")
		t.await("the second outbox's relay to go on", func() bool { return otherBroker.count(more.ID) == 1 })
		t.enqueue("a", 1)
		t.finishWithoutDuplicates()
		for i := range messages {
			if n := otherBroker.count(messages[i].ID); n != 1 {
				t.error("%v was published %d times from the second outbox", messages[i].ID, n)
			}
		}
	},
}

package conformance

import (
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var eachHandlesItsTopics = Scenario{
	Name: "Subscription/EachHandlesItsTopics",
	Promise: "each subscriber handles every published message of its topics once and in order per key, with several instances; " +
		"one that is down delays nobody",
	lanes: 4,
	run: func(t *trial) {
		c := t.club()
		billing, warehouse, down := c.member("billing", orders, refunds), c.member("warehouse", orders), c.member("down", refunds)
		first := c.publish(c.next(refunds, "a")...)
		down.visit("at first", first...)
		c.send(c.next(orders, "a")...)
		t.expect("messages discarded", t.discard(inStates(dialect.Ready)), 1)

		c.relay(nil)
		c.relay(nil)
		stop := billing.start()
		billing.expect("at first", first...)
		billing.start()
		warehouse.start()
		warehouse.start()
		var all []outbox.Message
		round := func(when string) {
			var sent []outbox.Message
			for range t.size(50, 6) {
				sent = append(sent, c.send(c.mixed(10)...)...)
			}
			billing.expect(when, sent...)
			warehouse.expect(when, sent...)
			all = append(all, sent...)
		}
		round("while another subscriber is down")
		t.expect("messages replayed", t.replay(withIDs(first[0].ID)), 1)
		stop()
		round("after a replay, and without one instance")
		down.visit("after it was down", all...)
	},
}

var subscriberStartsLate = Scenario{
	Name:    "Subscription/StartsLate",
	Promise: "a new subscriber gets the messages since its Start and no others, also of a topic that it adds later",
	lanes:   1,
	run: func(t *trial) {
		c := t.club()
		m := c.member("late", orders)
		m.Start = time.Now().Add(-2 * time.Hour)
		both := func(age time.Duration) []outbox.Message {
			messages := c.publish(slices.Concat(c.next(orders, "order"), c.next(refunds, "refund"))...)
			c.shift(-age, messages...)
			return messages
		}
		both(3 * time.Hour)
		since := slices.Concat(both(time.Hour), both(0))
		m.visit("at its first start", since...)

		m.Topics, m.Start = []string{orders, refunds}, time.Now().Add(time.Hour) // the earliest Start holds
		earlier := slices.DeleteFunc(since, func(m outbox.Message) bool { return m.Topic == orders })
		m.visit("with a further topic", slices.Concat(earlier, both(0))...)
		m.visit("after a restart", both(0)...)
	},
}

var openSettleIsAwaited = Scenario{
	Name:    "Subscription/AwaitsLateSettles",
	Promise: "a settle that commits after later ones delays only its lane, and is not missed, even if the subscriber restarts meanwhile",
	lanes:   2,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		slow, other := keyInLane(0), keyInLane(1)
		m.visit("at first", c.ship(slow, other)...)
		lease, passed := c.claim(0), c.lastPos()
		// Each round takes a poll, in which the subscriber could give the open settle up.
		goOn := func(when string) {
			for range 3 {
				m.expect(when, c.shipLast(orders)...)
			}
		}

		late, commit := c.shipSlowly(lease, slow, slow)
		stop := m.start()
		goOn("while a settle is open")
		stop()
		if p, _ := c.progress(m); p.Pos != passed {
			t.fail("the subscriber lets a purge go on to the row %d, while a settle after the row %d is open", p.Pos, passed)
		}
		stop = m.start()
		goOn("after a restart, while a settle is open")
		commit()
		m.expect("after a late settle", late...)
		stop()

		// Now the lane's next settle also commits before the subscriber looks again.
		late, commit = c.shipSlowly(lease, slow, slow)
		m.start()
		goOn("while a second settle is open")
		resume := c.stall()
		commit()
		next := c.send(c.next(orders, slow)...)
		t.settle(lease, dialect.Settlement{Archive: true, Published: c.ready(0)})
		resume()
		m.expect("after a late settle and the next one", slices.Concat(late, next)...)
	},
}

// shipSlowly is like ship for the keys of a claimed lane, and leaves the settle open until commit is called. No subscriber may run.
func (c *club) shipSlowly(lease dialect.Lease, keys ...string) (_ []outbox.Message, commit func()) {
	t := c.t
	messages := c.send(c.next(orders, keys...)...)
	if !t.target.Dialect.Capabilities().SingleWriter {
		return messages, t.settleSlowly(lease, c.ready(lease.Lane))
	}
	// An open settle would stop all others. So imitate what a reader sees of one.
	before := c.lastPos()
	t.settle(lease, dialect.Settlement{Archive: true, Published: c.ready(lease.Lane)})
	c.rewrite(change{sql: fmt.Sprint("UPDATE {done} SET pos = -pos WHERE pos > ", before)})
	return messages, func() {
		c.rewrite(change{sql: "UPDATE {done} SET pos = -pos WHERE pos < 0"})
		t.pass(0)
		t.must(refused(t.store().Extend(t.ctx, t.db, lease, longTime)), "extend a lease")
	}
}

var openProducerDelaysNobody = Scenario{
	Name:    "Subscription/OpenProducerDelaysNobody",
	Promise: "subscribers get later messages while a producer's transaction is open, and its messages once it commits",
	lanes:   1,
	run: func(t *trial) {
		if t.target.Dialect.Capabilities().SingleWriter {
			t.skip(inapplicable("only one transaction can write at a time"))
		}
		c := t.club()
		m := c.member("billing", orders)
		c.relay(nil)
		m.start()
		late := c.note(c.next(orders, "open", "open")...)
		w := t.begin()
		w.enqueue(late...)
		for range 3 {
			m.expect("while a producer's transaction is open", c.send(c.next(orders, "a", "")...)...)
		}
		w.commit()
		m.expect("after a late commit", late...)
	},
}

var deadRelaysLaneIsFreed = Scenario{
	Name:    "Subscription/DeadRelaysLaneIsFreed",
	Promise: "a dead relay's idle lane delays no message; relays free it, and the purge then passes the numbers that it left unused",
	lanes:   2,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		key := keyInLane(1)
		first := c.ship(key)
		t.endLease(c.claim(0))
		c.publish(c.next(unwanted, key)...)
		c.rewrite(change{sql: fmt.Sprint("DELETE FROM {done} WHERE pos = ", c.lastPos())}) // as if the dead relay's settle had taken that number
		stop := m.start()
		m.expect("beside a dead relay's lane", slices.Concat(first, c.ship(key))...)
		stop()
		if p, _ := c.progress(m); p.Pos == c.lastPos() {
			t.fail("the subscriber has given up a number, although an owner of a lane could still use it")
		}

		r := c.relay(func(cfg *relay.Config) { cfg.PurgeEvery = time.Second })
		t.await("a relay to free the lane", func() bool {
			s := t.stats()
			return s.LanesExpired+s.LanesHeld == 0
		})
		r.stop()
		stop = m.start()
		for range 3 { // each round takes a poll
			m.expect("after the lane was freed", c.ship(key)...)
		}
		stop()
		m.visit("after the lane was freed")
		t.pass(0)
		c.expectPurge("after the lane was freed", 0, 5)
	},
}

var subscriberOutlastsClock = Scenario{
	Name:    "Subscription/ClockSetBack",
	Promise: "messages that were settled while the database's clock was wrong are handled in their key's order, and the purge spares them",
	lanes:   1,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		m.visit("at first", c.ship("a", "b")...)
		unread := slices.Concat(c.ship("a"), c.shipAged(3*time.Hour, "a", "b"), c.ship("a"), c.shipAged(4*time.Hour, "a"))
		n, err := t.operator.Purge(t.ctx, time.Hour, 0)
		t.must(err, "purge")
		t.expect("unread messages that were purged", n, 0)
		m.visit("after the clock was set back", unread...)

		// The purge now takes the position's own row, and leaves rows before it.
		c.expectPurge("once the subscriber has read them", time.Hour, 3)
		m.visit("after a purge, while the clock is ahead", slices.Concat(c.ship("a"), c.shipAged(-2*time.Hour, "a", "b"))...)
		m.visit("once the clock is right", c.ship("a", "b")...)
	},
}

package conformance

import (
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

var purgeAwaitsSlowest = Scenario{
	Name:    "Subscription/PurgeAwaitsTheSlowest",
	Promise: "a purge deletes only what every subscriber has read, and keeps that for the retention",
	lanes:   1,
	run: func(t *trial) {
		c := t.club()
		slow, fast := c.member("audit", orders), c.member("billing", orders)
		read := c.shipAged(5*time.Hour, "a", "b")
		slow.visit("at first", read...)
		unread := slices.Concat(c.shipAged(3*time.Hour, "a", "b", "a"), c.ship("a"))
		fast.visit("at first", slices.Concat(read, unread)...)
		if s := c.subscriber(slow); s.Unread != 4 || (s.Lag-3*time.Hour).Abs() > time.Hour || s.Overrun || !slices.Equal(s.Topics, slow.Topics) {
			t.error("the producer lists %+v, want 4 unread messages and a lag of 3h", s)
		}

		c.expectPurge("within the retention", 8*time.Hour, 0)
		c.expectPurge("while a subscriber is behind", time.Hour, len(read)-1) // the row at its position stays
		slow.visit("after a purge", unread...)
		c.expectPurge("once all have read", time.Hour, 1+3)
		t.pass(0)
		c.expectPurge("without a retention", 0, 1)
		slow.visit("after the log was empty", c.ship("a", "b")...)
	},
}

var overrunIsCounted = Scenario{
	Name: "Subscription/OverrunIsACountedLoss",
	Promise: "a purge takes unread messages only beyond both the cap and the retention; " +
		"the subscriber then reports their number once, and handles the rest",
	lanes: 1,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		m.visit("at first", c.shipAged(outbox.DefaultMaxLag+2*day, "a")...)
		lost := c.shipAged(outbox.DefaultMaxLag+day, "a", "b", "a")
		kept := c.shipAged(outbox.DefaultMaxLag-day, "a", "b")
		c.expectPurge("with a retention beyond the cap", outbox.DefaultMaxLag+3*day, 0)
		c.expectPurge("beyond the cap", time.Hour, 1+len(lost))
		if s := c.subscriber(m); !s.Overrun {
			t.error("the producer lists %+v, and not that it is overrun", s)
		}
		m.losses++
		m.visit("after it was overrun", kept...)
		m.expectLost("after it was overrun", len(lost))
		if s := c.subscriber(m); s.Overrun {
			t.error("the producer lists %+v, although it has gone on", s)
		}

		t.pass(0)
		c.expectPurge("once it has read the rest", 0, len(kept))
		t.must(t.box.EnableSubscribers(t.ctx, time.Microsecond), "lower the cap")
		m.start()
		resume := c.stall()
		lost = append(lost, c.ship("a", "b")...)
		t.pass(time.Millisecond)
		_, err := t.operator.Purge(t.ctx, 0, 0)
		t.must(err, "purge")
		kept = c.ship("a", "b")
		resume()
		m.losses++
		m.expect("after it was overrun while it ran", kept...)
		m.expectLost("after it was overrun while it ran", len(lost))
	},
}

var removedHoldsNothing = Scenario{
	Name:    "Subscription/RemovedHoldsNothing",
	Promise: "the purge does not wait for a removed subscriber, the audit log names it, and it reports its loss if it returns",
	lanes:   1,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		m.visit("at first", c.shipAged(5*time.Hour, "a")...)
		lost := c.shipAged(3*time.Hour, "a", "b")
		c.expectPurge("before the removal", time.Hour, 0)

		operator, err := t.operator.As("Zoë", "")
		t.must(err, "name an operator")
		t.refused("remove an unknown subscriber", operator.RemoveSubscriber(t.ctx, "Billing"), outbox.ErrInvalid, m.Name)
		t.must(operator.RemoveSubscriber(t.ctx, m.Name), "remove a subscriber")
		audit, err := t.operator.Audit(t.ctx, 0, 10)
		t.must(err, "read the audit log")
		if len(audit) != 1 || audit[0].Action != outbox.ActionRemoveSubscriber || audit[0].Who != "Zoë" || !strings.Contains(audit[0].Selection, m.Name) {
			t.error("the audit log has %+v, want one removal of %s", audit, m.Name)
		}
		c.expectPurge("after the removal", time.Hour, 1+len(lost))

		m.losses++
		m.visit("after its removal", c.ship("a", "b")...)
		m.expectLost("after its removal", len(lost))
	},
}

var noRetentionMissesNothing = Scenario{
	Name:    "Subscription/NoRetentionMissesNothing",
	Promise: "a relay without a retention keeps each message for the subscribers, and a relay's purge waits until they have read it",
	lanes:   2,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		m.visit("before the first message")
		sent := c.send(c.next(orders, "a", "b", "a", "")...)
		r := t.start(func(cfg *relay.Config) { cfg.Retention = relay.NoRetention })
		t.awaitDelivered()
		r.stop()
		t.pass(time.Millisecond)
		r = c.relay(purgeAtOnce)
		t.await("the relay to purge", func() bool { return len(eventsOf[relay.Purged](r)) > 0 })
		t.expect("unread messages that were purged", purged(r), 0)
		m.visit("after a relay's purge", slices.Concat(sent, c.send(c.next(orders, "a", "b")...))...)
		t.await("the relay to purge what is read", func() bool { return purged(r) == len(sent)+2 })
	},
}

var unmarkedPurgeIsALoss = Scenario{
	Name:    "Subscription/UnmarkedPurgeIsALoss",
	Promise: "if another program deletes the oldest rows, a subscriber reports a loss only if they include its position",
	lanes:   1,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		m.visit("at first", slices.Concat(c.shipAged(9*time.Hour, "a"), c.shipAged(7*time.Hour, "a"))...)
		c.purgeUnmarked(8 * time.Hour)
		m.visit("after a purge of rows that it had read", c.shipAged(5*time.Hour, "a")...)

		c.shipAged(3*time.Hour, "a", "b")
		kept := c.ship("a", "b")
		c.purgeUnmarked(time.Hour)
		m.losses++
		m.visit("after a purge of unread rows", kept...)
		m.visit("after a restart", c.ship("a")...)
	},
}

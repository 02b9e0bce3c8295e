package conformance

import (
	"errors"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/move"
)

var moveCarriesSubscribers = Scenario{
	Name:    "Move/CarriesSubscribers",
	Promise: "after a move, the purge waits for the same subscribers, and they go on without a loss or a repeated effect",
	Needs:   moveNeeds,
	lanes:   2,
	run: func(t *trial) {
		c := t.club()
		to := c.destination()
		live, slow := c.member("billing", orders), c.member("audit", orders)
		purged := c.shipAged(9*time.Hour, "a", "b")
		read := c.shipAged(5*time.Hour, "a", "b")
		slow.visit("at first", slices.Concat(purged, read)...)
		unread := slices.Concat(c.shipAged(3*time.Hour, "a", "b", "a"), c.ship("b", "a"))
		live.visit("at first", slices.Concat(purged, read, unread)...)
		c.expectPurge("before the move", 7*time.Hour, len(purged))
		stop := live.start()
		waiting := c.send(c.next(orders, "a", "b")...)

		report, err := move.Run(t.ctx, t.box, to.box, moveConfig())
		t.must(err, "move")
		t.expect("subscribers moved", int(report.Subscribers), 2)
		stop()
		c.readAt(to)
		c.expectPurge("before a subscriber has found the new place", time.Hour, len(read)-1) // the row at its position stays
		after := slices.Concat(waiting, c.ship("a", "b"))
		live.visit("after a move", after...)
		slow.visit("after a move", slices.Concat(unread, after)...)
		c.expectPurge("once all have read", time.Hour, 1+3)
	},
}

var moveLeavesNothingUnread = Scenario{
	Name:    "Move/RefusesToLeaveUnread",
	Promise: "a move that would leave a subscriber's unread messages behind is refused, until that subscriber has read them",
	Needs:   moveNeeds,
	lanes:   2,
	run: func(t *trial) {
		c := t.club()
		to := c.destination()
		m := c.member("billing", orders)
		m.visit("at first", c.shipAged(5*time.Hour, "a", "b")...)
		unread := c.shipAged(3*time.Hour, "a", "b")
		cfg := moveConfig()
		for _, cfg.Done = range []time.Duration{-1, time.Hour} {
			_, err := move.Run(t.ctx, t.box, to.box, cfg)
			t.refused("a move without the unread messages", err, move.ErrRefused, m.Name)
			t.must(errors.Join(t.box.Check(t.ctx), to.box.Check(t.ctx)), "check both sides after a refusal")
		}
		m.visit("after a refused move", unread...)

		recent := c.ship("a", "b")
		report, err := move.Run(t.ctx, t.box, to.box, cfg)
		t.must(err, "move")
		t.expect("done messages moved", int(report.Done), len(recent))
		c.readAt(to)
		m.visit("after a move", slices.Concat(recent, c.ship("a", "b"))...)
	},
}

// destination is like [trial.destination]. It ends the scenario if subscribers cannot read there.
func (c *club) destination() *trial {
	t := c.t
	to := t.destination()
	if check := engine.Of(to.box).SQL().CheckLog; check != nil {
		if err := check(t.ctx, to.db); errors.Is(err, errors.ErrUnsupported) {
			_, refusal := move.Run(t.ctx, t.box, to.box, moveConfig())
			t.refused("a move to a server without a sound log", refusal, move.ErrRefused, "subscribers")
			t.skip(inapplicable("the target refuses subscribers: " + err.Error()))
		}
	}
	return to
}

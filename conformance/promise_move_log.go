package conformance

import (
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/move"
	"github.com/outbox-suite/outbox/receive"
)

var moveCarriesLog = Scenario{
	Name:    "Move/CarriesTheLog",
	Promise: "during a move neither side's log can be read; then the new one has each key in order, and admits what the old one had purged",
	Needs:   moveNeeds,
	lanes:   2,
	run: func(t *trial) {
		l, to := t.link(), t.destination()
		readAt := func(side *trial) { l.side, l.from.Outbox = side, side.operator }
		readAt(to)
		l.requireLog()
		readAt(t)
		l.shift(-2*time.Hour, l.ship("older", "older")...)
		l.purgeUnmarked(150 * time.Minute)
		before := l.ship("a", "b", "a", "a")
		l.shift(-30*time.Minute, before[3])
		waiting := l.send(l.next("a", "b")...)

		cfg := moveConfig()
		cfg.OnProgress = when(move.Copying, dialect.DoneTable, func() {
			for _, side := range []*trial{t, to} {
				readAt(side)
				l.expectRefusal("during a move", outbox.ErrNotReady)
			}
		})
		_, err := move.Run(t.ctx, t.box, to.box, cfg)
		t.must(err, "move")
		if l.side != to {
			t.fail("the move has not reported that it copies the done table")
		}
		readAt(t)
		l.expectRefusal("at the old place", outbox.ErrNotReady)

		readAt(to)
		after := l.ship("a")
		l.expectLog("after a move", slices.Concat(before, waiting, after)...)
		l.expectShort("after a purge and a move", 4*time.Hour)
		l.deliver(waiting[1])
		l.expectCatchUp("after a move", receive.CatchUpOptions{}, receive.CatchUpResult{Published: 7, Filled: 5, LeftKeys: 1, Left: 1})
		l.expectHandled("after a move", steps{"a": {1, 2, 3, 4, 5}, "b": {2}})
		l.expectVerdict("after a move", receive.CannotKnow, receive.VerifyResult{Published: 7, Handled: 6, Unknown: 1})
	},
}

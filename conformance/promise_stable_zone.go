package conformance

import (
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

var sessionsAnywhere = Scenario{
	Name:    "Zone/SessionsAnywhere",
	Promise: "producers, relays and operators whose sessions are in different time zones agree on every instant and every delay, also where the clocks are set back",
	Needs:   []Need{Zoned},
	lanes:   1,
	run: func(t *trial) {
		var boxes []*outbox.Outbox
		for _, open := range t.target.Zones {
			db, err := open(t.ctx)
			t.must(err, "open a pool in a time zone")
			boxes = append(boxes, t.newBox(t.adopt(db), t.target.Dialect))
		}
		if len(boxes) < 3 {
			t.fail("the target has sessions in %d time zones: three are needed (Target.Zones)", len(boxes))
		}
		const long = 90 * time.Minute // longer than any change to or from summer time
		began := time.Now()
		for _, box := range boxes {
			t.enqueueOn(box, t.delayed("delayed", long), t.message("ready"))
		}
		var firstReady []dialect.Row
		var firstParked []outbox.Parked
		for i, box := range boxes {
			ready, err := box.Store().Ready(t.ctx, box.DB(), 0, 0, dialect.Limit{Rows: 100})
			t.must(err, "read ready")
			parked := t.parkedOf(box)
			if i == 0 {
				firstReady, firstParked = ready, parked
			}
			if len(ready) != len(boxes) || len(parked) != len(boxes) {
				t.fail("a session sees %d ready and %d parked messages, want %d of each", len(ready), len(parked), len(boxes))
			}
			for n := range ready {
				if !ready[n].CreatedAt.Equal(firstReady[n].CreatedAt) {
					t.error("sessions %d and 1 read %v and %v for the same instant", i+1, ready[n].CreatedAt, firstReady[n].CreatedAt)
				}
				if ready[n].Age < 0 || ready[n].Age > t.since(began) {
					t.error("session %d reads an age of %v from session %d's message, which is at most %v old", i+1, ready[n].Age, n+1, time.Since(began))
				}
			}
			for n := range parked {
				p, same := &parked[n], &firstParked[n]
				if !p.CreatedAt.Equal(same.CreatedAt) || !p.ParkedAt.Equal(same.ParkedAt) {
					t.error("sessions %d and 1 read %v and %v for the same instant", i+1, p.ParkedAt, same.ParkedAt)
				}
				if due := p.DueIn.V; due > long+t.resolution() || due < long-t.since(began) {
					t.error("session %d reads that session %d's message, delayed by %v, is due in %v", i+1, n+1, long, due)
				}
			}
		}

		// Sessions in all zones must agree on when a lease is held and when it is released.
		for i, box := range boxes {
			mine := t.claim(box, "mine", belowSkew)
			for n, other := range boxes {
				lanes, err := other.Store().Poll(t.ctx, other.DB(), "other", 10)
				t.must(err, "poll")
				_, ok, err := other.Store().Claim(t.ctx, other.DB(), 0, "other", time.Second)
				t.must(err, "claim")
				if ok || len(lanes) > 0 {
					t.error("session %d finds the lane free that session %d has claimed", n+1, i+1)
				}
				if s, err := other.Stats(t.ctx); err != nil || s.LanesHeld != 1 || s.LanesExpired != 0 || s.OldestReady > t.since(began) {
					t.error("session %d counts %d lanes held and %d expired, the oldest message %v old; want 1, 0 and new (error: %v)", n+1, s.LanesHeld, s.LanesExpired, s.OldestReady, err)
				}
			}
			t.must(box.Store().Release(t.ctx, box.DB(), mine), "release")
			// They must also agree on when a lease expires.
			_, _, err := box.Store().Claim(t.ctx, box.DB(), 0, "mine", 200*time.Millisecond)
			t.must(err, "claim")
			next := boxes[(i+1)%len(boxes)]
			t.must(next.Store().Release(t.ctx, next.DB(), t.awaitClaim(next, "other", time.Minute)), "release")
		}

		// A short delay must be correct for any two zones. A zone error makes the message early, or so late
		// that the wait fails.
		const little = 300 * time.Millisecond
		for _, box := range boxes {
			t.startWith(relayWith{db: box.DB()})
		}
		for i, box := range boxes {
			soon := t.delayed("soon", little)
			began := time.Now()
			t.enqueueOn(box, soon)
			t.await("the delayed message", func() bool { return t.broker.count(soon.ID) == 1 })
			if took := time.Since(began); took < little-t.resolution() {
				t.error("a message that session %d delayed by %v came after %v", i+1, little, took)
			}
		}
		if n, err := boxes[0].Requeue(t.ctx, outbox.Filter{All: true, States: []string{outbox.Scheduled}}, 0); err != nil || n != len(boxes) {
			t.fail("requeue made %d of %d scheduled messages due: %v", n, len(boxes), err)
		}
		t.awaitDelivered()
		done := 3 * len(boxes)
		for i, box := range boxes {
			if n, err := box.Purge(t.ctx, t.since(began)+belowSkew, 0); err != nil || n != 0 {
				t.error("session %d purged %d messages as older than the scenario, want 0 (error: %v)", i+1, n, err)
			}
		}
		t.verify()
		for i, box := range boxes {
			// No relay runs, so later sessions find nothing left to replay.
			n, err := box.Replay(t.ctx, outbox.Filter{Since: t.since(began) + belowSkew}, 0)
			if want := done; err != nil || (i == 0 && n != want) || (i > 0 && n != 0) {
				t.error("session %d replayed %d recent messages, want %d in the first session and 0 in others (error: %v)", i+1, n, want, err)
			}
		}
	},
}

package relay

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/health"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file decides when a lane is better off with another relay.

// leave releases the lanes that are idle, have had their turn, or fail here.
func (d *driver) leave() {
	for _, h := range d.holds {
		if !h.leased {
			continue
		}
		switch {
		case !h.ready.more && !h.due.more && (h.window.Waiting == 0 || !d.saturated()) && !h.unread && (!h.reading || !h.lastRead.IsZero()):
			h.behind = time.Time{}
		case h.behind.IsZero():
			h.behind = d.now
		}
		keep := d.cfg.keep()
		if d.stalled || d.ending || d.cfg.UntilEmpty {
			keep = 0
		}
		if !h.closed && d.quits(h) && !h.reading && (len(h.calls) == 0 || d.saturated() || d.ending) {
			h.close()
			d.wake = d.now
		}
		if h.busy() || !h.closed && !d.reached(h.active.Add(keep)) {
			continue
		}
		switch {
		case !h.trouble.IsZero() && (d.stalled && !d.alone() || !d.stalled && d.yields(h)):
			h.lane.rest = d.now.Add(d.cfg.keep() * 3 / 2) // long enough for another relay's next poll
		case d.stalled:
			h.lane.peekAt = d.now.Add(2 * d.cfg.glance()) // other lanes go first
		case h.lastRead.IsZero() && h.active.IsZero() && !d.now.Before(h.lane.rest):
			// The poll saw work that cannot be done yet, such as a scheduled message that
			// waits for an open transaction.
			d.fault(h, d.cfg.PollMax)
		}
		d.release(h)
	}
}

// leaving reports whether a lane should take no new messages. Its other keys would wait for a slow
// call, so a lane with one stays, unless the relay has no calls to spare.
func (d *driver) leaving(h *hold) bool {
	if h.lastRead.IsZero() && !d.yields(h) || len(h.calls) > 0 && d.reached(h.calls[0].began.Add(patienceMost)) && !d.saturated() && !d.ending {
		return false
	}
	return !h.behind.IsZero() && d.reached(h.behind.Add(d.cfg.Turn)) || d.yields(h)
}

// quits reports whether a lane that is leaving should start no more calls.
func (d *driver) quits(h *hold) bool {
	return d.leaving(h) && (h.window.Waiting == 0 || d.reached(h.lastRead.Add(patienceMost)))
}

// yields reports whether another relay should get the chance to publish what fails here.
func (d *driver) yields(h *hold) bool {
	stay := max(d.cfg.Turn, d.cfg.BreakerMax/3)
	if !h.trouble.IsZero() && d.alone() {
		stay = 20 * d.cfg.BreakerMax // a relay need not be on the list
	}
	if d.stalled {
		return h.purpose == anything || d.reached(h.since.Add(d.cfg.Turn))
	}
	return h.troubled.Sub(h.trouble) >= stay
}

// alone reports whether the list of running relays has lately shown no other.
func (d *driver) alone() bool {
	r := d.relay
	if roster, ok := dialect.As[dialect.Roster](r.store); ok && !d.ending && d.now.After(r.rosterAt) {
		r.rosterAt = d.now.Add(d.cfg.BreakerMax / 3)
		d.start(func() func() {
			ctx, cancel := context.WithTimeout(d.stop, d.cfg.Lease)
			defer cancel()
			list, err := roster.Relays(ctx, r.db)
			return func() { r.single = err == nil && len(list) == 1 && list[0].Owner == d.cfg.Owner }
		})
	}
	return r.single
}

// saturated reports whether calls are the relay's bottleneck. Several topics never get all calls.
func (d *driver) saturated() bool {
	most := d.relay.slots
	return d.calls == most || 4*(d.calls-d.doubtful) >= 3*most && !d.relay.health.Brisk(d.now)
}

// purpose is why a stalled relay claims a lane. It holds one lane. Since a try may hang, it takes
// another for a more promising purpose.
type purpose int

const (
	anything  purpose = iota // the relay was not stalled
	parked                   // retry or surface parked messages
	paused                   // try ready messages of a paused topic
	untouched                // publish a topic that has not failed
)

func (d *driver) mayClaim(p purpose) bool {
	return !slices.ContainsFunc(d.holds, func(h *hold) bool { return h.purpose >= p })
}

// scout looks into a lane without a lease, and claims it only if a message may be tried. It
// reports whether it has dealt with the offer.
func (d *driver) scout(c dialect.Candidate, workers *int) bool {
	r, l, began := d.relay, &d.relay.lanes[c.Lane], d.now
	if c.Due && l.unhidden(d.now) && d.mayClaim(parked) {
		*workers++
		d.claim(d.open(c), parked)
		return true
	}
	if !d.reached(l.peekAt) {
		return false
	}
	*workers++
	h, most := d.open(c), d.share()
	h.leasing = true
	var rows []dialect.Row
	d.query(d.stop, "read ready", func(ctx context.Context) (err error) {
		rows, err = r.store.Ready(ctx, r.db, c.Lane, 0, dialect.Limit{Rows: most.Rows, Bytes: most.Bytes})
		return err
	}, func(error) {
		l.peekAt = d.now.Add(max(r.dice.Jitter(d.cfg.glance()), searchShare*d.now.Sub(began)))
		if p := d.purposeOf(rows, !window.Of(rows).Below(most)); p != anything && d.mayClaim(p) && !d.ending {
			d.claim(h, p)
			return
		}
		d.drop(h)
	})
	return true
}

// purposeOf returns the best reason to claim a lane with these ready rows, if there is any.
func (d *driver) purposeOf(rows []dialect.Row, full bool) (best purpose) {
	state, seen := d.relay.health, make(map[int64]bool)
	for i := range rows {
		row := &rows[i]
		if row.KeyHash.Valid && seen[row.KeyHash.V] {
			continue
		}
		seen[row.KeyHash.V] = true
		switch t := state.Topic(row.Topic); {
		case !row.Blocked && !t.Paused(d.now, false):
			return untouched
		case row.Blocked && (full || row.Age >= d.cfg.BreakerMax),
			!row.Blocked && (t.ProbeDue(d.now, false) || state.Admit(d.now, t, health.Message{Age: row.Age}, full) != health.Wait):
			best = paused
		}
	}
	return best
}

// unhidden reports whether a read of due messages may show anything new.
func (l *lane) unhidden(now time.Time) bool {
	for _, until := range l.hidden {
		if !now.Before(until) {
			return true
		}
	}
	return len(l.hidden) == 0
}

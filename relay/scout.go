package relay

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/health"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// purpose is the reason why a stalled relay, one whose publishes all fail, claims a lane. Such a relay normally holds
// one lane. Since a publish may hang there, it also claims a lane whose purpose ranks higher.
type purpose int

const (
	anything  purpose = iota // the relay was not stalled
	parked                   // retry or surface parked messages
	paused                   // try ready messages of a paused topic
	untouched                // try a new topic
	proven                   // publish a topic that has worked so far
)

func (d *driver) mayClaim(p purpose) bool {
	return !slices.ContainsFunc(d.holds, func(h *hold) bool { return h.purpose >= p })
}

// scout lets a stalled relay read a lane without a lease, and claim it only if a message may be
// tried. It returns false if the lane should be considered again later.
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
	h, most := d.open(c), r.fitting(d.share())
	h.leasing = true
	var rows []dialect.Row
	d.query(d.stop, "read ready", func(ctx context.Context) (err error) {
		rows, err = r.store.Ready(ctx, r.db, c.Lane, 0, dialect.Limit{Rows: most.Rows, Bytes: most.Bytes})
		return r.shrink(ctx, most.Rows, err)
	}, func(error) {
		gap := d.cfg.glance()
		if len(rows) > 0 {
			gap = min(d.cfg.PollMax, 4*gap)
		}
		l.peekAt = d.now.Add(max(r.dice.Jitter(gap), searchShare*d.searchTime(began)))
		if p := d.purposeOf(rows, !window.Of(rows).Below(most)); p != anything && d.mayClaim(p) && d.stop.Err() == nil {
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
			if best = untouched; t.Proven() {
				return proven
			}
		case row.Blocked && (full || row.Age >= d.cfg.BreakerMax),
			!row.Blocked && (t.ProbeDue(d.now, false) || state.Admit(d.now, t, health.Message{Age: row.Age}, full) != health.Wait):
			best = max(best, paused)
		}
	}
	return best
}

// unhidden reports whether a read of due messages may find anything new: no topic is hidden, or a topic's time is up.
func (l *lane) unhidden(now time.Time) bool {
	for _, until := range l.hidden {
		if !now.Before(until) {
			return true
		}
	}
	return len(l.hidden) == 0
}

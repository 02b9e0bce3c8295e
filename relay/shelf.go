package relay

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/relay/internal/gate"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file moves the messages that a pause or a pace keeps back out of the way, and brings them back. A shelf
// is open unless its rule is a pause.

// tokenWait is how long a message waits in its window for a token of its pace.
const tokenWait = time.Second

// shelves is what a relay knows about all lanes' shelves.
type shelves struct {
	surveyed bool
	surveyAt time.Time // the earliest time for the next survey
	first    bool      // the last survey's lanes were offered before the poll's
	// some reports whether any shelf has messages, and open whether an open one has.
	some, open atomic.Bool
}

// unshelver is the state of a hold's shelves.
type unshelver struct {
	open bool // the lane has messages on an open shelf
	more bool // that shelf has no pace, so they are a backlog
	// The rest describes the last time that the lane took messages off a shelf.
	shelf, rows     int
	expired         int // the parked messages that have expired since
	began           time.Time
	running, unread bool // it is under way; no read has followed it
	untried         bool // no retry was tried since
}

// mustShelve reports whether a message cannot wait in its window: it is paused, or has no token and is in the way or has waited enough.
func (d *driver) mustShelve(h *hold, it *window.Item) bool {
	return it.Gate.Paused() || it.Gate.Allows(it.Parked()) == 0 && (h.ready.more || h.starved && it.Parked() || d.reachedOrWake(it.Read.Add(tokenWait)))
}

// shelve parks a message until its rule lets it go. That spends no attempt.
func (d *driver) shelve(h *hold, it *window.Item) {
	it.Shelf = it.Gate.Shelf(it.Parked())
	it.Delay = control.ShelfDelay(it.Shelf, d.relay.clock.now())
	h.window.Finish(it, window.Shelved)
}

// noteShelf records that a lane has a message on a shelf.
func (d *driver) noteShelf(l *lane, shelf int) {
	if !slices.Contains(l.shelves, shelf) {
		l.shelves = append(l.shelves, shelf)
	}
	d.relay.shelves.some.Store(true)
	if !d.relay.gates.Closed(shelf) {
		d.relay.shelves.open.Store(true)
	}
}

// surveyDue reports whether the next poll should read the shelves. Without rules, only the first one does.
func (d *driver) surveyDue() bool {
	s := &d.relay.shelves
	ends := (d.enough != nil || d.cfg.UntilEmpty) && d.polls.clean
	return !s.surveyed || (len(d.relay.controls.rules) > 0 || s.some.Load()) && (ends || !d.now.Before(s.surveyAt))
}

// survey reads the shelves, and reports whether it could. It also deletes the rules that nothing needs any more.
func (r *Relay) survey(ctx context.Context, l *rulesRead) bool {
	var err error
	l.shelves, err = control.Shelves(ctx, r.controller, r.db, r.cfg.Owner)
	if err == nil && len(l.Rules) > 0 {
		err = r.syncClock(ctx)
	}
	if err != nil {
		r.erred(ctx, "read shelves", err)
		return false
	}
	for i := range l.Rules {
		rule := &l.Rules[i]
		if rule.Shelf >= 0 && rule.Obsolete(r.clock.now()) && !slices.ContainsFunc(l.shelves, func(s dialect.LaneShelf) bool { return s.Shelf == rule.Shelf }) {
			_ = rule.Delete(ctx, r.controller, r.db) // the next survey tries again
		}
	}
	return true
}

// surveyed takes the result of a survey, and offers the free lanes that have messages on an open shelf.
func (d *driver) surveyed(found []dialect.LaneShelf) {
	r := d.relay
	s := &d.relay.shelves
	p := &d.polls
	found = slices.DeleteFunc(found, func(f dialect.LaneShelf) bool { return f.Lane >= len(r.lanes) })
	for i := range r.lanes {
		// Keep the order of the rest, since a lane's shelves take turns.
		r.lanes[i].shelves = slices.DeleteFunc(r.lanes[i].shelves, func(shelf int) bool {
			return !slices.ContainsFunc(found, func(f dialect.LaneShelf) bool { return f.Lane == i && f.Shelf == shelf })
		})
	}
	open := false
	s.first = !s.first
	for _, f := range found {
		l := &r.lanes[f.Lane]
		d.noteShelf(l, f.Shelf)
		if r.gates.Closed(f.Shelf) {
			continue
		}
		open = true
		f.Due = true
		if !f.Free || l.hold != nil || slices.ContainsFunc(p.offers, func(c dialect.Candidate) bool { return c.Lane == f.Lane }) || !d.noteCandidate(f.Candidate) {
			continue
		}
		if s.first { // if workers are scarce, neither kind of lane may always come first
			p.offers = slices.Insert(p.offers, 0, f.Candidate)
		} else {
			p.offers = append(p.offers, f.Candidate)
		}
	}
	s.some.Store(len(found) > 0)
	s.open.Store(open)
	s.surveyed = true
	s.surveyAt = d.now.Add(time.Second)
	if open {
		s.surveyAt = d.now.Add(maxShortWait)
	}
}

// unshelveAll takes messages off the open shelves of the held lanes: a batch at a time, or as many as the shelf's pace has tokens.
func (d *driver) unshelveAll() {
	gates := d.relay.gates
	for _, h := range d.holds {
		f := &h.unshelver
		f.open = false
		f.more = false
		if h.closed || d.ending {
			continue
		}
		for _, shelf := range h.lane.shelves {
			if gates.Closed(shelf) {
				continue
			}
			n := d.relay.batch.Rows
			pace := gates.Pace(shelf)
			f.open = true
			f.more = f.more || pace == nil
			if pace != nil {
				n = min(n, max(pace.Spare(), d.likelyExpired(h, pace)))
				pace.Wanted = true
			}
			if n > 0 && d.mayUnshelve(h) {
				d.unshelve(h, shelf, n)
				if pace != nil {
					pace.Promised += n
				}
			}
		}
	}
}

// likelyExpired returns how many messages to take off a paced shelf without tokens, since expired ones need none. While a
// lane's messages expire, it takes twice as many each time. If those of other lanes do, it looks once a second.
func (d *driver) likelyExpired(h *hold, p *gate.Pace) int {
	switch f := &h.unshelver; {
	case f.shelf == p.Shelf && f.expired > 0:
		return 2 * f.expired
	case p.Expired.After(f.began) && d.reachedOrWake(f.began.Add(tokenWait)):
		return 1
	}
	return 0
}

// mayUnshelve reports whether a lane has read what it last took off a shelf. During an outage it takes little.
func (d *driver) mayUnshelve(h *hold) bool {
	f := &h.unshelver
	return h.leased && !f.running && !f.unread && !h.reading && !d.turnOver(h) && d.reachedOrWake(h.lane.backoffUntil) &&
		(!f.untried || f.expired > 0 || len(h.lane.hidden) == 0 || d.reachedOrWake(f.began.Add(tokenWait)))
}

func (d *driver) unshelve(h *hold, shelf, n int) {
	r := d.relay
	f := &h.unshelver
	l := h.lane
	f.shelf = shelf
	f.rows = n
	f.expired = 0
	f.began = d.now
	f.running = true
	f.untried = true
	moved := 0
	held := true
	more := false
	d.query(h.publishing, "unshelve", func(ctx context.Context) error {
		return r.surfaces.Do(ctx, r.store, n, func(limit int) (err error) {
			moved, held, err = r.controller.Unshelve(ctx, r.db, h.lease, shelf, limit)
			more = moved == limit
			return err
		})
	}, func(err error) {
		f.rows = moved
		f.running = false
		switch {
		case err != nil:
			f.unread = true
			h.due.wanted = true // it may have taken effect
			l.dueAt = d.now.Add(tokenWait)
			return
		case !held:
			d.lose(h)
		case moved > 0:
			f.unread = true
			h.due.wanted = true
			h.active = d.now
			l.dueAt = d.now
		}
		l.shelves = slices.DeleteFunc(l.shelves, func(other int) bool { return other == shelf })
		if more {
			l.shelves = append(l.shelves, shelf)
		}
	})
}

// Shelved reports whether messages wait for a pause or a pace, or the whole outbox is paused, as far as the relay
// knows. Nothing signals the end of that, so a caller of [Relay.Drain] should call it again about every second meanwhile.
func (r *Relay) Shelved() bool { return r.shelves.some.Load() || r.controls.halted.Load() }

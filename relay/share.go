package relay

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/relay/internal/class"
)

// This file hands lanes over. There is one rule: a lane whose messages have waited here for a turn is released
// as soon as its calls have ended. They may wait behind a backlog, or because this relay cannot publish them.
// Meanwhile the lane yields its calls to other lanes, unless one of them is slow: its other keys never wait for that.

// turn is the state of a hold's turn.
type turn struct {
	behind   time.Time     // when its backlog began, or zero
	trouble  *class.Class  // the class that this relay last could not publish in the lane
	troubled time.Time     // when that began
	lasts    time.Time     // until when the lane is known to have a message of a failing class
	called   bool          // a call has begun, so the turn counts
	took     time.Duration // the duration of the last call that succeeded
}

// handOver closes the lanes that have had their turn, and releases those that are closed or idle.
func (d *driver) handOver() {
	for _, h := range d.holds {
		if !h.leased {
			continue
		}
		if !h.closed && !h.reading && len(h.calls) == 0 && d.turnOver(h) && !d.finishesBatch(h) {
			h.close()
			d.wake = d.now
		}
		unknown := h.unread || h.reading && h.lastRead.IsZero()
		switch backlog := h.ready.more || h.due.more || h.unshelver.more || h.window.Waiting > 0 && (d.ending || d.relay.classes.Busy()); {
		case !backlog && !unknown:
			h.turn.behind = time.Time{}
		case h.turn.behind.IsZero():
			h.turn.behind = d.now
		}
		if h.busy() || !h.closed && !d.ending && !d.cfg.UntilEmpty && !d.reachedOrWake(h.active.Add(d.cfg.keepIdle())) {
			continue
		}
		switch {
		case d.inTrouble(h) && !d.alone():
			h.lane.yielded = d.yieldEnd(h)
		case h.lastRead.IsZero() && h.active.IsZero() && !d.now.Before(h.lane.backoffUntil):
			// The poll saw work that cannot be done yet, such as a scheduled message that
			// waits for an open transaction.
			d.backOff(h, d.cfg.PollMax)
		}
		d.release(h)
	}
}

func (d *driver) turnOver(h *hold) bool { return d.behindForTurn(h) || d.failedForTurn(h) }

// behindForTurn reports whether the lane has had a backlog for a turn. A lane with messages gets at least one call.
func (d *driver) behindForTurn(h *hold) bool {
	t := &h.turn
	return !t.behind.IsZero() && !h.lastRead.IsZero() && (t.called || h.window.Waiting == 0) && d.reachedOrWake(t.behind.Add(d.cfg.Turn))
}

// noteTrouble records that the lane has a message of the class for at least the time wait, in case this relay cannot publish that class.
func (d *driver) noteTrouble(h *hold, c *class.Class, wait time.Duration) {
	if !c.Failing(d.now) {
		return
	}
	if !d.inTrouble(h) {
		h.turn.trouble = c
		h.turn.troubled = d.now
	}
	end := d.now.Add(wait)
	if end.After(h.turn.lasts) {
		h.turn.lasts = end
	}
}

// yieldEnd returns until when to leave a failing lane to other relays: long enough for a busy one to take it. A class
// counts as failing even after its last message has died, so the time since then is deducted.
func (d *driver) yieldEnd(h *hold) time.Time {
	gone := max(0, d.now.Sub(h.turn.lasts)-d.cfg.keepIdle()) // a waiting message is noted only once per poll
	return d.now.Add(2*d.cfg.yieldTime() - gone)
}

func (d *driver) inTrouble(h *hold) bool {
	return h.turn.trouble != nil && h.turn.trouble.Failing(d.now)
}

// failedForTurn reports whether a class has failed in the lane for a turn. That turn is at least as long
// as the rest that follows, so that a lane that fails in every relay still has an owner.
func (d *driver) failedForTurn(h *hold) bool {
	return d.inTrouble(h) && !d.alone() && d.reachedOrWake(h.turn.troubled.Add(max(d.cfg.Turn, 2*d.cfg.yieldTime())))
}

// hasSlowCall reports whether one of the lane's calls has taken so long that a handover should not wait for it.
func (d *driver) hasSlowCall(h *hold) bool {
	if len(h.calls) == 0 || !d.reachedOrWake(h.calls[0].Began.Add(class.Quick)) {
		return false
	}
	return d.alone() || d.reachedOrWake(h.calls[0].Began.Add(class.Quick+2*h.turn.took))
}

// overtime returns how long a lane that yields its calls has had its backlog, or 0 if it does not yield.
func (d *driver) overtime(h *hold) time.Duration {
	if !d.behindForTurn(h) || d.hasSlowCall(h) {
		return 0
	}
	return d.now.Sub(h.turn.behind) + time.Duration(h.lease.Lane) // the lane's number breaks a tie
}

// mayCall reports whether the lane's turn allows a call for a class. After its turn, a lane with a backlog goes
// on while it has calls, or to finish a quick batch. One that fails goes on only beside a slow call, with what works.
func (d *driver) mayCall(h *hold, c *class.Class) bool {
	switch {
	case h.closed:
		return false
	case d.failedForTurn(h):
		return d.hasSlowCall(h) && !c.Failing(d.now) && d.relay.classes.Working(d.now)
	case d.behindForTurn(h):
		return !d.ending && (len(h.calls) > 0 || d.alone()) || d.finishesBatch(h)
	}
	return true
}

// finishesBatch reports whether the lane has messages that it read a moment ago.
func (d *driver) finishesBatch(h *hold) bool {
	return h.window.Waiting > 0 && !d.reachedOrWake(h.lastRead.Add(class.Quick))
}

// mayRead reports whether the lane's turn allows a read.
func (d *driver) mayRead(h *hold) bool { return !d.turnOver(h) || len(h.calls) > 0 && !d.ending }

// mayClaim reports whether to claim a free lane. A busy relay first leaves it to others for a while. A
// relay whose calls all hang claims nothing.
func (d *driver) mayClaim(l *lane) bool {
	switch classes := d.relay.classes; {
	case !d.reachedOrWake(l.backoffUntil), classes.Free() == 0 && d.answered.Before(l.freeSince):
		return false
	default:
		return d.reachedOrWake(l.yielded) && (!classes.Busy() || d.reachedOrWake(l.freeSince.Add(d.cfg.yieldTime()))) || d.alone()
	}
}

// alone reports whether the list of running relays had no other when it was last read. It does not look for this
// relay, whose first heartbeat may be under way. If heartbeats are off here, they may be off in other relays too.
func (d *driver) alone() bool {
	r := d.relay
	if r.roster != nil && !d.ending && d.now.After(r.rosterAt) {
		r.rosterAt = d.now.Add(d.cfg.Turn)
		d.start(func() func() {
			ctx, cancel := context.WithTimeout(d.stop, d.cfg.Lease)
			defer cancel()
			list, err := r.roster.Relays(ctx, r.db)
			others := slices.ContainsFunc(list, func(e dialect.RelayState) bool { return e.Owner != d.cfg.Owner && !control.IsOldReport(e) })
			return func() {
				r.single = err == nil && !others && (d.cfg.Heartbeat != NoHeartbeat || d.cfg.UntilEmpty || d.enough != nil)
			}
		})
	}
	return r.single
}

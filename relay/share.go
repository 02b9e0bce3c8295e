package relay

import (
	"time"

	"github.com/outbox-suite/outbox/relay/internal/class"
)

// This file shares the lanes among relays. A hold is a lane that this relay has claimed.
//
// A lane's turn is over once its messages have waited here for Config.Turn. They may wait behind a backlog, or because
// this relay cannot publish their class, which is a topic or a handler's type. The lane is then released as
// soon as it has no call under way. To bring that about, it gets fewer new calls (turnAllowsCall, overtime). If
// a slow call keeps the lane here anyway, its other keys go on.
//
// A free lane with messages waits for a claim while:
//
//   - every worker has a lane with a backlog, the whole outbox is paused, or the broker is unreachable (claimOffers);
//   - it backs off, or all of the relay's calls hang (mayClaim); or
//   - another relay would serve it better (leavesToOthers).

// turn is the state of a hold's turn.
type turn struct {
	behindSince time.Time     // when its backlog began, or zero
	called      bool          // a call has begun, so the turn counts
	took        time.Duration // the duration of the last call that succeeded

	failing      *class.Class // the class that this relay last could not publish in the lane
	failingSince time.Time    // when that began
	failingUntil time.Time    // until when the lane is known to have a message of a failing class
}

func (t *turn) begin(now time.Time) { t.behindSince = now }

func (t *turn) end() { t.behindSince = time.Time{} }

// behind reports whether the lane has a backlog. A new hold counts as having one until a read shows otherwise.
func (t *turn) behind() bool { return !t.behindSince.IsZero() }

// claimOffers claims the lanes that the last poll found, as long as fewer than Config.Workers held lanes have a backlog.
func (d *driver) claimOffers() {
	workers := 0
	for _, h := range d.holds {
		// A lane that is kept beyond its turn only waits for its calls, so it does not count as a worker.
		if h.turn.behind() && !d.behindForTurn(h) {
			workers++
		}
	}
	stopped := d.relay.controls.allPaused.Load() || d.cutOff()
	left := d.polls.offers[:0]
	for _, c := range d.polls.offers {
		if workers >= d.cfg.Workers || stopped || !d.mayClaim(&d.relay.lanes[c.Lane]) {
			left = append(left, c)
			continue
		}
		workers++
		d.claim(c)
	}
	d.polls.offers = left
}

// mayClaim reports whether to claim a free lane.
func (d *driver) mayClaim(l *lane) bool {
	if !d.reachedOrSetTimer(l.backoffUntil) { // its last claim or read failed, or led to nothing
		return false
	}
	allCallsHang := d.relay.classes.Free() == 0 && d.answered.Before(l.freeSince) // no call has ended since the lane became free
	if allCallsHang {
		return false
	}
	return !d.leavesToOthers(l) || d.alone()
}

// leavesToOthers reports whether other relays get the first chance at a free lane. They
// do for a while if this relay has just failed in the lane, or uses most of its calls.
func (d *driver) leavesToOthers(l *lane) bool {
	if !d.reachedOrSetTimer(l.yieldUntil) {
		return true
	}
	return d.relay.classes.Busy() && !d.reachedOrSetTimer(l.freeSince.Add(d.cfg.yieldTime()))
}

// handOver closes the lanes that have had their turn, and releases those that are closed or idle.
func (d *driver) handOver() {
	for _, h := range d.holds {
		if !h.leased() {
			continue
		}
		if d.shouldClose(h) {
			h.close()
			d.stepAgain()
		}
		d.timeBacklog(h)
		if d.shouldRelease(h) {
			d.delayNextClaim(h)
			d.release(h)
		}
	}
}

// shouldClose reports whether the broker is unreachable, or a lane has had its turn and has no read or call to wait for.
func (d *driver) shouldClose(h *hold) bool {
	switch {
	case h.closed():
		return false
	case d.cutOff():
		return true
	case h.reader.running(), len(h.calls) > 0:
		return false
	default:
		return d.turnOver(h) && !d.finishesBatch(h)
	}
}

// timeBacklog begins a turn when a lane falls behind, and ends it when the lane catches up.
func (d *driver) timeBacklog(h *hold) {
	inTables := h.reader.hasBacklog() || h.unshelver.stock == stockBacklog
	inWindow := h.window.Waiting > 0 && (d.ending || d.relay.classes.Busy())
	unknown := h.reader.state == readFirst || h.reader.running() && !h.reader.hadRows()
	switch {
	case !inTables && !inWindow && !unknown:
		h.turn.end()
	case !h.turn.behind():
		h.turn.begin(d.now)
	}
}

// shouldRelease reports whether to release a lane now.
func (d *driver) shouldRelease(h *hold) bool {
	switch {
	case h.busy(): // a query is due or under way, or messages are in its window or on an open shelf
		return false
	case h.closed(), d.ending, d.cfg.UntilEmpty:
		return true
	default: // keep an emptied lane for a moment, which saves its next message a claim
		return d.reachedOrSetTimer(h.active.Add(d.cfg.keepIdle()))
	}
}

// delayNextClaim keeps the relay from claiming a lane right after its release, if that would not help.
func (d *driver) delayNextClaim(h *hold) {
	didNothing := !h.reader.hadRows() && h.active.IsZero()
	switch {
	case d.failsIn(h) && !d.alone():
		h.lane.yieldUntil = d.yieldEnd(h)
	case didNothing && !h.lane.inBackoff(d.now):
		// The poll saw work that cannot be done yet, such as a scheduled message that
		// waits for an open transaction.
		d.backOff(h.lane, d.cfg.PollMax)
	}
}

// yieldEnd returns until when to leave a failing lane to other relays: long enough for a busy one to take it.
func (d *driver) yieldEnd(h *hold) time.Time {
	// A class still counts as failing after its last message has died. The longer the lane has had none, the shorter the yield.
	gone := max(0, d.now.Sub(h.turn.failingUntil)-d.cfg.keepIdle()) // a waiting message is noted only once per poll
	return d.now.Add(2*d.cfg.yieldTime() - gone)
}

func (d *driver) turnOver(h *hold) bool { return d.behindForTurn(h) || d.failedForTurn(h) }

// behindForTurn reports whether the lane has had a backlog for a turn.
func (d *driver) behindForTurn(h *hold) bool {
	if !h.turn.behind() || !h.reader.hadRows() {
		return false
	}
	if !h.turn.called && h.window.Waiting > 0 {
		return false // a lane with messages gets at least one call
	}
	return d.reachedOrSetTimer(h.turn.behindSince.Add(d.cfg.Turn))
}

// failedForTurn reports whether a class has failed in the lane for a turn, and another relay could try it.
func (d *driver) failedForTurn(h *hold) bool {
	if !d.failsIn(h) || d.alone() {
		return false
	}
	// Keep the lane at least as long as we then leave it to others. If it fails in every relay, they then take turns without a gap.
	length := max(d.cfg.Turn, 2*d.cfg.yieldTime())
	return d.reachedOrSetTimer(h.turn.failingSince.Add(length))
}

// failsIn reports whether the lane has met a class that this relay still cannot publish.
func (d *driver) failsIn(h *hold) bool {
	return h.turn.failing != nil && h.turn.failing.Failing(d.now)
}

// noteIfFailing records that the lane has a message of a failing class, for at least the time wait.
func (d *driver) noteIfFailing(h *hold, c *class.Class, wait time.Duration) {
	if !c.Failing(d.now) {
		return
	}
	if !d.failsIn(h) {
		h.turn.failing = c
		h.turn.failingSince = d.now
	}
	end := d.now.Add(wait)
	if end.After(h.turn.failingUntil) {
		h.turn.failingUntil = end
	}
}

// turnAllowsCall reports whether the lane's turn allows a call for a class.
func (d *driver) turnAllowsCall(h *hold, c *class.Class) bool {
	switch {
	case d.failedForTurn(h):
		// The lane goes on only beside a slow call, and only with what works.
		return d.hasSlowCall(h) && !c.Failing(d.now) && d.relay.classes.Working(d.now)
	case d.behindForTurn(h):
		// The lane goes on while its calls delay the handover anyway, or no other relay waits for it.
		goesOn := !d.ending && (len(h.calls) > 0 || d.alone())
		return goesOn || d.finishesBatch(h)
	default:
		return true
	}
}

// finishesBatch reports whether the lane has messages that it read a moment ago. They may go after its turn.
// A busy handler gets longer if no other relay waits, since its messages would only be read again.
func (d *driver) finishesBatch(h *hold) bool {
	if d.alone() && d.worksThrough(h) {
		return true
	}
	return h.window.Waiting > 0 && !d.reachedOrSetTimer(h.reader.lastRows.Add(class.Quick))
}

// hasSlowCall reports whether one of the lane's calls has taken so long that the lane should go on beside it.
func (d *driver) hasSlowCall(h *hold) bool {
	if len(h.calls) == 0 {
		return false
	}
	slowAt := h.calls[0].Began.Add(class.Quick)
	if !d.reachedOrSetTimer(slowAt) {
		return false
	}
	// If another relay could take the lane, the call must also be much slower than the last.
	return d.alone() || d.reachedOrSetTimer(slowAt.Add(2*h.turn.took))
}

// overtime returns how long a lane whose turn is over has had its backlog, or else 0. Lanes with less get their calls first.
func (d *driver) overtime(h *hold) time.Duration {
	if !d.behindForTurn(h) || d.hasSlowCall(h) {
		return 0
	}
	return d.now.Sub(h.turn.behindSince) + time.Duration(h.lease.Lane) // the lane's number breaks a tie
}

package relay

import (
	"time"

	"github.com/outbox-suite/outbox/relay/internal/class"
)

// This file decides whose turn it is in a lane. share.go claims and releases lanes accordingly.
//
// A lane's turn is over once its messages have waited here for Config.Turn. They may wait behind a backlog, or because
// this relay cannot publish their class, which is a topic or a handler's type. The lane is then released as
// soon as it has no call under way. To bring that about, it gets fewer new calls (allowsCall, overtime). If
// a slow call keeps the lane here anyway, its other keys go on.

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

// turns times the turns of a relay's holds. It starts no operation.
type turns struct {
	*loop
	classes     *class.Set
	peers       *peers
	onlyHandles bool      // see [Relay.onlyHandles]
	answered    time.Time // when the last publish call ended
}

// alone reports whether the list of running relays had no other when it was last read.
func (t *turns) alone() bool { return t.peers.none }

// mayClaim reports whether to claim a free lane. A crowded relay leaves only its own last lanes to others.
func (t *turns) mayClaim(l *lane, crowded bool) bool {
	if !t.reachedOrSetTimer(l.backoffUntil) { // its last claim or read failed, or led to nothing
		return false
	}
	allCallsHang := t.classes.Free() == 0 && t.answered.Before(l.freeSince) // no call has ended since the lane became free
	if allCallsHang {
		return false
	}
	if crowded && l.freeEpoch != l.claimedEpoch {
		return t.reachedOrSetTimer(l.yieldUntil) || t.alone()
	}
	return !t.leavesToOthers(l) || t.alone()
}

// leavesToOthers reports whether other relays get the first chance at a free lane. They
// do for a while if this relay has just failed in the lane, or uses most of its calls.
func (t *turns) leavesToOthers(l *lane) bool {
	if !t.reachedOrSetTimer(l.yieldUntil) {
		return true
	}
	return t.classes.Busy() && !t.reachedOrSetTimer(l.freeSince.Add(t.cfg.yieldTime()))
}

// timeBacklog begins a turn when a lane falls behind, and ends it when the lane catches up.
func (t *turns) timeBacklog(h *hold) {
	inTables := h.reader.hasBacklog() || h.unshelver.stock == stockBacklog
	inWindow := h.window.Waiting > 0 && (t.ending || t.classes.Busy())
	unknown := h.reader.state == readFirst || h.reader.running() && !h.reader.hadRows()
	switch {
	case !inTables && !inWindow && !unknown:
		h.turn.end()
	case !h.turn.behind():
		h.turn.begin(t.now)
	}
}

// yieldEnd returns until when to leave a failing lane to other relays: long enough for a busy one to take it.
func (t *turns) yieldEnd(h *hold) time.Time {
	// A class still counts as failing after its last message has died. The longer the lane has had none, the shorter the yield.
	gone := max(0, t.now.Sub(h.turn.failingUntil)-t.cfg.keepIdle()) // a waiting message is noted only once per poll
	return t.now.Add(2*t.cfg.yieldTime() - gone)
}

func (t *turns) over(h *hold) bool { return t.behindForTurn(h) || t.failedForTurn(h) }

// behindForTurn reports whether the lane has had a backlog for a turn.
func (t *turns) behindForTurn(h *hold) bool {
	if !h.turn.behind() || !h.reader.hadRows() {
		return false
	}
	if !h.turn.called && h.window.Waiting > 0 {
		return false // a lane with messages gets at least one call
	}
	return t.reachedOrSetTimer(h.turn.behindSince.Add(t.cfg.Turn))
}

// failedForTurn reports whether a class has failed in the lane for a turn, and another relay could try it.
func (t *turns) failedForTurn(h *hold) bool {
	if !t.failsIn(h) || t.alone() {
		return false
	}
	// Keep the lane at least as long as we then leave it to others. If it fails in every relay, they then take turns without a gap.
	length := max(t.cfg.Turn, 2*t.cfg.yieldTime())
	return t.reachedOrSetTimer(h.turn.failingSince.Add(length))
}

// failsIn reports whether the lane has met a class that this relay still cannot publish.
func (t *turns) failsIn(h *hold) bool {
	return h.turn.failing != nil && h.turn.failing.Failing(t.now)
}

// noteIfFailing records that the lane has a message of a failing class, for at least the time wait.
func (t *turns) noteIfFailing(h *hold, c *class.Class, wait time.Duration) {
	if !c.Failing(t.now) {
		return
	}
	if !t.failsIn(h) {
		h.turn.failing = c
		h.turn.failingSince = t.now
	}
	end := t.now.Add(wait)
	if end.After(h.turn.failingUntil) {
		h.turn.failingUntil = end
	}
}

// allowsCall reports whether the lane's turn allows a call for a class.
func (t *turns) allowsCall(h *hold, c *class.Class) bool {
	switch {
	case t.failedForTurn(h):
		// The lane goes on only beside a slow call, and only with what works.
		return t.hasSlowCall(h) && !c.Failing(t.now) && t.classes.Working(t.now)
	case t.behindForTurn(h):
		// The lane goes on while its calls delay the handover anyway, or no other relay waits for it.
		goesOn := !t.ending && (len(h.calls) > 0 || t.alone())
		return goesOn || t.finishesBatch(h)
	default:
		return true
	}
}

// finishesBatch reports whether the lane has messages that it read a moment ago. They may go after its turn.
// Busy handlers get longer if no other relay waits, since their messages would only be read again.
func (t *turns) finishesBatch(h *hold) bool {
	if t.alone() && t.worksThrough(h) {
		return true
	}
	return h.window.Waiting > 0 && !t.reachedOrSetTimer(h.reader.lastRows.Add(class.Quick))
}

// hasSlowCall reports whether one of the lane's calls has taken so long that the lane should go on beside it.
func (t *turns) hasSlowCall(h *hold) bool {
	if len(h.calls) == 0 {
		return false
	}
	slowAt := h.calls[0].Began.Add(class.Quick)
	if !t.reachedOrSetTimer(slowAt) {
		return false
	}
	// If another relay could take the lane, the call must also be much slower than the last.
	return t.alone() || t.reachedOrSetTimer(slowAt.Add(2*h.turn.took))
}

// overtime returns how long a lane whose turn is over has had its backlog, or else 0. Lanes with less get their calls first.
func (t *turns) overtime(h *hold) time.Duration {
	if !t.behindForTurn(h) || t.hasSlowCall(h) {
		return 0
	}
	return t.now.Sub(h.turn.behindSince) + time.Duration(h.lease.Lane) // the lane's number breaks a tie
}

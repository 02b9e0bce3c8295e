package relay

import (
	"slices"

	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file decides when a hold, a lane that this relay has claimed, reads. A read copies messages from the tables
// into the lane's window. They stay there until a settle has stored their outcomes. A read gets either ready messages, which
// are new, or due ones: retries and scheduled messages. A message waits in its table while:
//
//   - its lane may not read, or has had no sign of it (shouldRead);
//   - the broker seems unreachable, and the lane has tried one batch (wantsReady);
//   - the handlers have enough to do (worksThrough);
//   - the lane's window has no room (makeRoom);
//   - the other windows fill the relay's budget of messages (startRound, startSingle);
//   - its lane has no backlog, and the last round is under way or too recent (read);
//   - it is a retry, and reads skip its class because the breaker is open or it crowds the lane; or
//   - an older message of its key is in the window, since a read skips those keys.
//
// Only an unreachable broker leaves its backlog ready. Other outages park theirs, so that healthy messages can pass.
// Only the publisher can know that there are none, since a run of failures proves nothing about the next message.
// Reading past a backlog that stays ready would miss late commits.

// read starts a read in each lane that should read and has room. Lanes with little traffic share one read: a round.
func (d *driver) read() {
	var round, single []*hold
	share := d.windowShare()
	for _, h := range d.holds {
		if !d.shouldRead(h) {
			continue
		}
		hasRoom := d.makeRoom(h, share)
		switch {
		case !hasRoom:
			h.reader.noRoom()
		case h.reader.mode != modeRound, d.wantsDue(h):
			single = append(single, h)
		case d.reachedOrSetTimer(d.rounds.next):
			round = append(round, h)
		}
	}

	allStarted := d.startRound(round)
	for _, h := range single {
		started := d.startSingle(h, share)
		allStarted = allStarted && started
	}

	// A read under way may give its part of the budget back.
	d.outOfBudget = !allStarted && !d.anyReading()
}

// shouldRead reports whether a lane may read now, and has a reason to.
func (d *driver) shouldRead(h *hold) bool {
	switch {
	case !h.leased(): // its claim or release is under way
		return false
	case h.phase != phaseOpen: // it is about to be released, or must first learn the operators' rules
		return false
	case h.reader.running():
		return false
	case !d.wantsReady(h) && !d.wantsDue(h):
		return false
	case !d.reachedOrSetTimer(h.lane.backoffUntil): // its last read has failed
		return false
	case d.turns.over(h):
		// The lane goes to another relay once its calls have ended. It reads on until then, so that a slow call delays only its own keys.
		return len(h.calls) > 0 && !d.ending
	default:
		return true
	}
}

// wantsReady reports whether a poll, a wake-up or a settle has signaled ready messages. A
// read that only skipped keys delays the next, since it may have passed thousands of rows.
func (d *driver) wantsReady(h *hold) bool {
	if h.reader.hadRows() && d.awaitsProbe() { // further messages would only be parked
		return false
	}
	return h.reader.ready.wanted() && !d.turns.worksThrough(h) && d.reachedOrSetTimer(h.reader.readyAt)
}

// wantsDue is like wantsReady for due messages. A read that found nothing, or skipped classes, delays the next.
func (d *driver) wantsDue(h *hold) bool {
	if !h.reader.due.wanted() || !d.reachedOrSetTimer(h.lane.dueAt) {
		return false
	}
	// More retries would only queue behind those that are about to get a call.
	return !slices.ContainsFunc(h.window.Queues(), func(q *window.Queue) bool {
		const parked = true
		return q.Holds(window.Retry) && !h.lane.passesRetries(q.Flow, d.now) && q.Gate.Allows(parked) > 0
	})
}

func (d *driver) anyReading() bool {
	return slices.ContainsFunc(d.holds, func(h *hold) bool { return h.reader.running() })
}

// startRound reads as many of the lanes as the budget allows with one statement. It reports whether that is all of them.
func (d *driver) startRound(holds []*hold) bool {
	if len(holds) == 0 {
		return true
	}
	free := d.freeBudget()
	n := int(min(int64(len(holds)), int64(free.Rows), free.Bytes))
	if n <= 0 {
		return false
	}
	evenPart := window.Load{Rows: free.Rows / n, Bytes: free.Bytes / int64(n)}
	each := d.relay.fitting(d.relay.batch.Part(4)).AtMost(evenPart)
	d.readRound(holds[:n], each)
	return n == len(holds)
}

// startSingle starts a read of one lane, and reports whether it has. To avoid tiny reads, the
// budget must cover half of the window's room.
func (d *driver) startSingle(h *hold, share window.Load) bool {
	free := d.freeBudget()
	room := share.Minus(h.window.Load)
	half := room.Part(2)
	if half.AtMost(free) != half {
		return false
	}
	reserved := d.relay.fitting(room.AtMost(free))

	due := d.dueGoesNext(h)
	h.lane.dueLast = due
	if due {
		d.readDue(h, reserved)
	} else {
		d.readReady(h, reserved)
	}
	return true
}

// dueGoesNext reports whether a lane's next read is for due messages, and not for ready ones.
func (d *driver) dueGoesNext(h *hold) bool {
	switch {
	case !d.wantsDue(h):
		return false
	case !d.wantsReady(h):
		return true
	case d.relay.depth > 0 && d.now.Sub(h.reader.blockedAt) < maxShortWait:
		// The ready messages would only be parked behind the due ones, which are draining quickly.
		return true
	default: // they take turns
		return !h.lane.dueLast
	}
}

// freeBudget returns the part of the budget that no window or read uses. The budget is one
// batch for each of Config.Workers. That bounds memory, and the duplicates after a crash.
func (d *driver) freeBudget() window.Load {
	free := d.relay.budget
	for _, h := range d.holds {
		free = free.Minus(h.window.Load).Minus(h.reader.reserved)
	}
	return free
}

// windowShare returns the most that a window may hold: an equal part of the budget, up to one batch.
func (d *driver) windowShare() window.Load {
	lanes := 0
	for _, h := range d.holds {
		if h.window.Waiting > 0 || h.turn.behind() {
			lanes++
		}
	}
	return d.relay.batch.AtMost(d.relay.budget.Part(max(1, lanes)))
}

// makeRoom reports whether the window has room for a read. A lane with a backlog normally waits until its window is
// empty. If calls are slow, makeRoom forgets the messages that wait behind them, so that other keys can be
// read. A later read gets those messages again.
func (d *driver) makeRoom(h *hold, share window.Load) bool {
	w := &h.window
	half := share.Part(2)
	switch {
	case w.Load.Rows == 0:
		return true
	case !h.reader.hasBacklog() && w.Load.Below(half):
		return true
	case w.Waiting == 0: // the next settle empties the window
		return false
	case !d.reachedOrSetTimer(h.reader.passAt): // give its calls a moment before reading past them
		return false
	}
	h.reader.delayPassing(d.now)
	d.wakeAt(h.reader.passAt)

	// Wait while most keys are flowing: they get through their messages. A read now would skip those
	// keys, and could fill the window with a single other key, whose messages go one at a time.
	flowing := w.Flowing()
	w.ResetFlowing()
	recent := d.now.Sub(h.reader.lastRows) < maxShortWait
	if flowing && recent && !w.Load.Below(share.Part(4)) {
		return false
	}

	if slices.ContainsFunc(w.Queues(), func(q *window.Queue) bool { return q.Holds(window.Ready) }) {
		return w.Load.Below(half) // the lane lacks calls, not keys, so dropping messages would not help
	}
	if !w.Load.Below(half) {
		w.Trim(half)
		h.prune()
	}
	if w.Load.Below(half) {
		return true
	}
	nothingToSettle := w.Load.Rows == w.Waiting
	return nothingToSettle && w.Load.Below(share)
}

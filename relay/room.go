package relay

import (
	"slices"

	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file divides the relay's budget of messages among the windows.

// share returns the most that a window may hold. All windows together hold one batch per worker.
// That bounds memory, and the duplicates after a crash.
func (d *driver) share() window.Load {
	lanes := 0
	for _, h := range d.holds {
		if h.window.Waiting > 0 || !h.turn.behind.IsZero() {
			lanes++
		}
	}
	return d.relay.batch.AtMost(d.relay.budget.Part(max(1, lanes)))
}

// makeRoom reports whether the lane may read now. A lane with a backlog normally waits until its window is empty. If
// calls are slow, makeRoom drops the messages that wait behind them from the window, so that other keys can be read.
func (d *driver) makeRoom(h *hold, share window.Load) bool {
	w := &h.window
	half := share.Part(2)
	if w.Load.Rows == 0 || !h.ready.more && !h.due.more && w.Load.Below(half) {
		return true
	}
	if w.Waiting == 0 || !d.stale(h) {
		return false
	}
	if w.Flowing() && !w.Load.Below(share.Part(4)) && d.now.Sub(h.lastRead) < maxShortWait {
		return false
	}
	if slices.ContainsFunc(w.Queues(), func(q *window.Queue) bool { return q.Kind == window.Ready && q.Len() > 0 }) {
		return w.Load.Below(half)
	}
	d.trim(h, half, window.Retry, window.Suspect)
	return w.Load.Below(half) || w.Load.Rows == w.Waiting && w.Load.Below(share)
}

// stale reports whether a lane has waited too long for its calls. After returning true, it returns false for callWait.
func (d *driver) stale(h *hold) bool {
	if !d.reachedOrWake(h.staleAt) {
		return false
	}
	h.staleAt = d.now.Add(callWait)
	return !d.reachedOrWake(h.staleAt)
}

// reclaim trims the windows of lanes with slow calls, so that other lanes have room to read.
func (d *driver) reclaim(most window.Load) {
	for _, h := range d.holds {
		if h.window.Waiting > 0 && d.reachedOrWake(h.lastRead.Add(callWait)) && d.trim(h, most, window.Ready, window.Retry, window.Suspect) {
			d.wake = d.now
		}
	}
}

func (d *driver) trim(h *hold, most window.Load, kinds ...window.Kind) bool {
	if h.window.Load.Below(most) {
		return false
	}
	h.window.Trim(most, kinds...)
	return h.prune()
}

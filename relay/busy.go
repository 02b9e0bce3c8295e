package relay

import (
	"slices"

	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file saves reads and settles while a consumer's handlers have enough to do. They share the database with
// the relay, so each statement slows them. A late settle repeats no effect, since the inbox has the handled messages.

// worksThrough reports whether a lane's handlers should finish its window before the lane settles and reads again.
func (t *turns) worksThrough(h *hold) bool {
	if !t.onlyHandles || !h.reader.ready.hasBacklog() || !t.classes.Busy() {
		return false
	}
	if h.closed() || t.ending || t.hasSlowCall(h) {
		return false
	}
	waiting := h.hasBatchCall() // it may have taken every key
	for _, q := range h.window.Queues() {
		if q.Holds(window.Retry) { // no scout looks for what waits behind retries
			return false
		}
		waiting = waiting || q.Holds(window.Ready)
	}
	passing := h.lane.scout.found > h.lane.newest || h.lane.shelving()
	return waiting && !passing && !t.reachedOrSetTimer(h.reader.lastRows.Add(t.cfg.Turn))
}

func (h *hold) hasBatchCall() bool {
	return slices.ContainsFunc(h.calls, func(c *call) bool { return len(c.items) > 1 })
}

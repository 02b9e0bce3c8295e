package relay

import "slices"

// This file saves reads and settles while a consumer's only handler has enough to do. It shares the database with
// the relay, so each statement slows it. A late settle repeats no effect, since the inbox has the handled messages.
// With several handlers, a lane must keep reading, so that a busy type delays no other.

// fewRows is the most messages that a read may skip at little cost.
const fewRows = 16

// worksThrough reports whether a lane's handler should finish its window before the lane settles and reads again.
func (t *turns) worksThrough(h *hold) bool {
	if !h.oneHandler || h.window.Waiting == 0 {
		return false
	}
	if h.closed() || t.ending || t.hasSlowCall(h) {
		return false
	}
	busy := t.classes.Busy()
	switch {
	case busy && h.reader.ready.hasBacklog(): // more messages would only wait for a call
		return !t.reachedOrSetTimer(h.reader.lastRows.Add(t.cfg.Turn))
	case h.window.Waiting <= fewRows:
		return false
	case busy, h.hasBatchCall():
		return !t.reachedOrSetTimer(h.reader.lastRows.Add(maxShortWait))
	default:
		return false
	}
}

func (h *hold) hasBatchCall() bool {
	return slices.ContainsFunc(h.calls, func(c *call) bool { return len(c.items) > 1 })
}

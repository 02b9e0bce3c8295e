package relay

import "slices"

// This file saves reads and settles while a consumer's handlers have enough to do. They share the database with
// the relay, so each statement slows them. A late settle repeats no effect, since the inbox has the handled messages.

// fewRows is the most messages that a read may skip at little cost.
const fewRows = 16

// worksThrough reports whether a lane's handlers should finish its window before the lane settles and reads again.
func (d *driver) worksThrough(h *hold) bool {
	if !h.handles || h.window.Waiting == 0 {
		return false
	}
	if h.closed() || d.ending || d.hasSlowCall(h) {
		return false
	}
	busy := d.relay.classes.Busy()
	switch {
	case busy && h.reader.ready.hasBacklog(): // more messages would only wait for a call
		return !d.reachedOrSetTimer(h.reader.lastRows.Add(d.cfg.Turn))
	case h.window.Waiting <= fewRows:
		return false
	case busy, h.hasBatchCall():
		return !d.reachedOrSetTimer(h.reader.lastRows.Add(maxShortWait))
	default:
		return false
	}
}

func (h *hold) hasBatchCall() bool {
	return slices.ContainsFunc(h.calls, func(c *call) bool { return len(c.items) > 1 })
}

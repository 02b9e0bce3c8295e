package relay

import (
	"time"

	"github.com/outbox-suite/outbox/internal/handling/trail"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// hold is a relay's state for a lane that it holds, from just before the claim until the release.
//
// It has four state machines, and one file changes each: the phase (this file), the
// lease (lease.go), the reads (reader.go) and the shelves (shelf.go).
type hold struct {
	lane *lane
	leaser
	reader    reader
	unshelver unshelver
	turn      turn

	phase     phase
	awaitFrom time.Time // when phaseAwaitingRules began
	missed    bool      // work remained or arrived after the hold was closed
	active    time.Time // when it last had something to do

	window window.Window
	calls  []*call
	trail  *trail.Trail // nil until a message for a handler is read

	settling  bool      // a settle is under way
	outcomeAt time.Time // when the oldest unsettled outcome was first seen
	published int       // accepted messages that are settled
	unsettled int       // accepted messages that never will be
}

// phase says whether a hold starts reads and calls. In every phase, it settles the calls under way.
type phase uint8

const (
	// phaseOpen allows reads and calls.
	phaseOpen phase = iota
	// phaseAwaitingRules allows no read before the next poll. The claim came so long
	// after the last poll that an operator may have paused the lane's messages since.
	phaseAwaitingRules
	// phasePaused is like phaseClosed, but only a pause of the whole outbox has caused it. The hold may open again.
	phasePaused
	// phaseClosed allows no reads or calls. The lane is released once nothing is under way.
	phaseClosed
	// phaseLost is like phaseClosed, but the lease is no longer renewed: the fence refused a write, or a settle failed for good.
	phaseLost
)

// closed reports whether the hold is paused, closed or lost.
func (h *hold) closed() bool { return h.phase >= phasePaused }

func (h *hold) lost() bool { return h.phase == phaseLost }

func (h *hold) awaitsRules() bool { return h.phase == phaseAwaitingRules }

// awaitRules keeps an open hold from reading until a poll that begins after now.
func (h *hold) awaitRules(now time.Time) {
	if h.phase == phaseOpen {
		h.phase = phaseAwaitingRules
		h.awaitFrom = now
	}
}

// reopen ends phaseAwaitingRules or phasePaused.
func (h *hold) reopen() { h.phase = phaseOpen }

// pause closes the hold for a pause of the whole outbox.
func (h *hold) pause() {
	h.close()
	h.phase = phasePaused
}

// close stops reads and calls for good.
func (h *hold) close() {
	if h.hasWork() {
		h.missed = true
	}
	if !h.lost() {
		h.phase = phaseClosed
	}
	h.reader.cancelFirst()
}

// lose stops all work in a lane that is no longer ours.
func (d *driver) lose(h *hold) {
	h.cancel(errLeaseLost)
	h.close()
	h.phase = phaseLost
	d.relay.failover.Store(true)
}

// hasWork reports whether messages are likely to wait in the window, in the tables or on an open shelf.
func (h *hold) hasWork() bool {
	inTables := h.reader.hasBacklog() || h.reader.ready.wanted()
	return h.window.Waiting > 0 || inTables || h.unshelver.stock != stockNone
}

// busy reports whether anything is under way in the lane, or must follow before its release.
func (h *hold) busy() bool {
	switch {
	case h.leaseState != leaseHeld:
		return true
	case h.reader.state != readIdle, h.window.Load.Rows > 0:
		return true
	case h.unshelver.stock != stockNone, h.unshelver.state == unshelveRunning:
		return true
	default:
		return h.unshelver.state == unshelveUnread && !h.closed()
	}
}

// prune removes the items that are to be read again later.
func (h *hold) prune() {
	left := h.window.Prune()
	if left {
		h.reader.leftRows()
	}
}

package relay

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/trail"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

const (
	// callWait is how long a lane with a backlog waits for its publish calls before it reads more messages.
	callWait = 20 * time.Millisecond
	// maxShortWait replaces callWait while most keys in the window make progress. It also caps other short waits.
	maxShortWait = 250 * time.Millisecond
	// maxBackoff is the longest pause of a lane whose operations fail.
	maxBackoff = 5 * time.Second
)

// lane is a relay's state for one lane. It lasts whether or not the relay holds the lane.
type lane struct {
	hold    *hold
	changed bool // the lane was claimed or released during the last poll, so that poll's result is stale

	backoffUntil time.Time // the lane is not claimed or read before this time
	yielded      time.Time // the lane is left to other relays until this time
	failures     int       // claims and reads in a row that failed or led to nothing
	claimedAt    int64     // the epoch of this relay's last claim
	freeAt       int64     // the epoch at which a poll last found the lane free
	freeSince    time.Time // when a poll first did so

	hidden        map[dialect.TopicType]hiding // the classes that reads of due messages skip
	misses        int                          // reads of due messages in a row that found nothing
	dueAt         time.Time                    // the earliest time for the next such read
	dueLast       bool                         // the last read was for due messages
	shelves       []int                        // the shelves that have messages, the least recently served first
	pins          pins
	archiveFailed bool // the last settle could not write to the done table
}

// hold is a relay's state for a lane that it holds, from just before the claim until the release.
type hold struct {
	lane *lane
	tenure
	reader
	turn      turn
	unshelver unshelver
	window    window.Window
	calls     []*call
	trail     *trail.Trail // nil until a message for a handler is read

	doubted time.Time // if set, nothing is read before a poll that begins after this
	closed  bool      // nothing more is read or sent
	halted  bool      // only a pause of the whole outbox has closed it
	missed  bool      // work remained or arrived after the hold was closed
	active  time.Time // when it last had something to do

	settling             bool      // a settle is under way
	outcome              time.Time // when the oldest unsettled outcome was first seen
	published, unsettled int       // accepted messages: those settled, and those that never will be
}

// want notes what a poll has seen in the lane.
func (h *hold) want(c dialect.Candidate) {
	h.ready.wanted = true
	h.due.wanted = h.due.wanted || c.Due
	h.scheduled = h.scheduled || c.Due
}

// busy reports whether anything is under way in the lane.
func (h *hold) busy() bool {
	return h.leasing || h.unread || h.reading || h.window.Load.Rows > 0 || h.unshelver.open || h.unshelver.running || h.unshelver.unread && !h.closed
}

// prune removes the items that are to be read again later, and reports whether there were any.
func (h *hold) prune() bool {
	left := h.window.Prune()
	if left {
		h.last = 0
		h.passing = true
	}
	return left
}

// close stops reads and calls. The lane is released once the calls under way are settled.
func (h *hold) close() {
	h.missed = h.missed || h.window.Waiting > 0 || h.ready.more || h.due.more || h.ready.wanted || h.unshelver.open
	h.closed = true
	h.halted = false
	h.unread = false
}

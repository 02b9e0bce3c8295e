package relay

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/floors"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

const (
	// patience is how long a lane with a backlog waits for its publish calls before it reads more messages.
	patience = 20 * time.Millisecond
	// patienceMost replaces patience while most keys in the window make progress. It also caps other short waits.
	patienceMost = 250 * time.Millisecond
	// restMost is the longest pause of a lane whose operations fail.
	restMost = 5 * time.Second
)

// lane is a relay's state for one lane. It lasts whether or not the relay holds the lane.
type lane struct {
	hold    *hold
	changed bool // the lane was claimed or released during the last poll, so that poll's result is stale

	rest      time.Time // the lane is not claimed or read before this time
	yielded   time.Time // the lane is left to other relays until this time
	failures  int       // claims and reads in a row that failed or led to nothing
	claimedAt int64     // the epoch of this relay's last claim
	freeAt    int64     // the epoch at which a poll last found the lane free
	freeSince time.Time // when a poll first did so

	hidden  map[dialect.TopicType]hiding // the classes that reads of due messages skip
	misses  int                          // reads of due messages in a row that found nothing
	dueAt   time.Time                    // the earliest time for the next such read
	dueLast bool                         // the last read was for due messages
	pins    pins
	unkept  bool // the last settle could not write to the done table
}

// hiding hides the retries of a class until a time, as long as they are paused or stuck.
type hiding struct {
	flow  *class.Flow
	until time.Time
}

func (l *lane) hide(what dialect.TopicType, flow *class.Flow, until time.Time) {
	if l.hidden == nil {
		l.hidden = make(map[dialect.TopicType]hiding)
	}
	l.hidden[what] = hiding{flow, until}
}

// unhide reports whether a class was hidden, and ends that.
func (l *lane) unhide(what dialect.TopicType) bool {
	_, hidden := l.hidden[what]
	delete(l.hidden, what)
	return hidden
}

// hold is a relay's state for a lane that it holds, from just before the claim until the release.
type hold struct {
	lane       *lane
	lease      dialect.Lease
	publishing context.Context //nolint:containedctx // ends with the lease or the grace period
	cancel     context.CancelCauseFunc

	leased bool // the claim has succeeded
	closed bool // nothing more is read or sent
	lost   bool // the fence refused a write, or a settle failed for good
	unread bool // no read has begun
	missed bool // work remained or arrived after the hold was closed
	// since is when the claim began. until is when the lease expires by the local clock, measured from
	// before the request.
	since, until, renewAt time.Time

	// Each field is true while that database operation is under way.
	leasing, reading, settling bool
	calls                      []*call
	turn                       turn

	window     window.Window
	ready, due source
	scheduled  bool                      // a scheduled message may be due
	inherited  struct{ ready, due bool } // the last owner may have crashed on a message that the next such read returns
	urgent     bool                      // the last read was for a backlog or for due messages, so its settle does not wait
	trickle    bool                      // the lane has little traffic, so it can be read in a round
	passing    bool                      // a read may have skipped rows because their keys were in the window
	lastRead   time.Time                 // when rows last arrived
	readyAt    time.Time                 // the earliest time for the next read of ready messages
	staleAt    time.Time                 // when a lane with a backlog may next read past its slow calls
	reserved   window.Load
	rows       []dialect.Row // buffers, for the next read into an empty window
	items      []window.Item
	// last is the highest seq read. The floor may rise to it once the window is empty.
	last int64
	mark floors.Mark

	active  time.Time // when it last had something to do
	outcome time.Time // when the oldest unsettled outcome was first seen

	published, unsettled int // accepted messages: those settled, and those that never will be
}

// source is the read state of a lane's ready messages, or of its due messages.
type source struct {
	wanted bool // there may be messages to read
	more   bool // the last read reached its limit
}

// want notes what a poll has seen in the lane.
func (h *hold) want(c dialect.Candidate) {
	h.ready.wanted, h.due.wanted, h.scheduled = true, h.due.wanted || c.Due, h.scheduled || c.Due
}

// busy reports whether anything is under way in the lane.
func (h *hold) busy() bool { return h.leasing || h.unread || h.reading || h.window.Load.Rows > 0 }

// prune removes the items that are to be read again later, and reports whether there were any.
func (h *hold) prune() bool {
	left := h.window.Prune()
	if left {
		h.last, h.passing = 0, true
	}
	return left
}

// close stops reads and calls. The lane is released once the calls under way are settled.
func (h *hold) close() {
	h.missed = h.missed || h.window.Waiting > 0 || h.ready.more || h.due.more || h.ready.wanted
	h.closed, h.unread = true, false
}

package relay

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/floors"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file has the states of a hold's reads, and every change to them. read.go
// decides when a lane reads, and fetch.go and due.go run the queries.

// reader is the state of a hold's reads.
type reader struct {
	state      readState
	mode       readMode
	ready, due source

	scheduled bool // a scheduled message may be due
	urgent    bool // the last read was for a backlog or for due messages, so its settle does not wait
	skipped   bool // ready rows may have stayed in the table because their keys were in the window

	reserved  window.Load // the part of the relay's budget that the read under way may fill
	lastRows  time.Time   // when rows last arrived
	blockedAt time.Time   // when a read last found only ready messages whose keys were blocked
	readyAt   time.Time   // the earliest time for the next read of ready messages
	passAt    time.Time   // when a lane with a backlog may next try to read past its slow calls

	// lastSeq is the highest seq of the read that used mark. The floor may rise to it once the window is empty.
	lastSeq int64
	mark    floors.Mark

	buffers readBuffers
}

// readState says which read is under way. A hold has one at a time.
type readState uint8

const (
	// readFirst means that the hold's first read is still to come. The lane is not released before it.
	readFirst readState = iota
	// readIdle means that no read is under way.
	readIdle
	// readingReady and readingDue mean that a read of those messages is under way.
	readingReady
	readingDue
)

// readMode says how to read a lane's ready messages, given what the last such read found.
type readMode uint8

const (
	// modeSingle gives the lane a statement of its own.
	modeSingle readMode = iota
	// modeRound lets the lane share a statement with others, since it has little traffic and no keys to skip.
	modeRound
	// modeStarved is modeSingle after a read that skipped the window's keys, and found no others.
	modeStarved
)

// source is what a hold knows about its lane's ready messages, or about its due messages.
type source struct {
	state     sourceState
	inherited bool // the lane's last owner may have crashed on a message that the next read returns
}

type sourceState uint8

const (
	// sourceQuiet needs no read: there was no sign of a message since the last one began.
	sourceQuiet sourceState = iota
	// sourceSignaled needs a read: a poll, a wake-up or a settle suggests a message.
	sourceSignaled
	// sourceBacklog needs a read: the last one reached its limit, or the window had no room for it.
	sourceBacklog
	// sourceDraining needs no read: one is under way, and will show whether the backlog lasts.
	sourceDraining
)

// wanted reports whether the source needs a read.
func (s *source) wanted() bool { return s.state == sourceSignaled || s.state == sourceBacklog }

// hasBacklog reports whether the table has more messages than the window could take.
func (s *source) hasBacklog() bool { return s.state == sourceBacklog || s.state == sourceDraining }

// signal asks for a read. One that is under way does not count, since it may miss the message.
func (s *source) signal() {
	if s.hasBacklog() {
		s.state = sourceBacklog
	} else {
		s.state = sourceSignaled
	}
}

// begin records the start of a read, which answers all signals so far.
func (s *source) begin() {
	if s.hasBacklog() {
		s.state = sourceDraining
	} else {
		s.state = sourceQuiet
	}
}

// end records the end of a read. Only a signal that came meanwhile stays.
func (s *source) end() {
	if s.wanted() {
		s.state = sourceSignaled
	} else {
		s.state = sourceQuiet
	}
}

// succeeded records that the read has a valid result, and whether another would find more.
func (s *source) succeeded(more bool) {
	s.inherited = false
	if more {
		s.state = sourceBacklog
	}
}

func (r *reader) running() bool { return r.state == readingReady || r.state == readingDue }

func (r *reader) hasBacklog() bool { return r.ready.hasBacklog() || r.due.hasBacklog() }

// hadRows reports whether any read of the hold has found a message.
func (r *reader) hadRows() bool { return !r.lastRows.IsZero() }

// polled signals what a poll has seen in the lane.
func (r *reader) polled(c dialect.Candidate) {
	r.ready.signal()
	if c.Due {
		r.due.signal()
		r.scheduled = true
	}
}

// inherit records that the lane's last owner did not release it.
func (r *reader) inherit(c dialect.Candidate) {
	r.ready.inherited = true
	r.due.inherited = c.Due
}

// cancelFirst gives up a first read that has not begun.
func (r *reader) cancelFirst() {
	if r.state == readFirst {
		r.state = readIdle
	}
}

// noRoom records that the window has no room for a read. What waits in the tables is then a backlog.
func (r *reader) noRoom() {
	if r.ready.wanted() {
		r.ready.state = sourceBacklog
	}
	if r.due.wanted() {
		r.due.state = sourceBacklog
	}
}

// beginReady records the start of a read of ready messages.
func (r *reader) beginReady(reserved window.Load) {
	r.state = readingReady
	r.reserved = reserved
	r.urgent = r.ready.hasBacklog()
	r.skipped = false
	r.ready.begin()
}

// beginDue records the start of a read of due messages.
func (r *reader) beginDue(reserved window.Load) {
	r.state = readingDue
	r.reserved = reserved
	r.urgent = true
	r.scheduled = false
	r.due.begin()
}

// end records the end of a read of s, whatever its result.
func (r *reader) end(s *source) {
	r.state = readIdle
	r.reserved = window.Load{}
	s.end()
}

// repeat asks for the last read of s again, because it does not count.
func (r *reader) repeat(s *source) {
	s.signal()
	if !r.hadRows() {
		r.state = readFirst // the lane must not look empty until the next read begins
	}
}

// gotRows records that a read has added messages to the window.
func (r *reader) gotRows(now time.Time) {
	r.lastRows = now
	r.delayPassing(now)
}

// allBlocked records that a read has found only messages whose keys are blocked.
func (r *reader) allBlocked(now time.Time) { r.blockedAt = now }

// delayPassing gives the lane's calls time to end before it tries to read past them.
func (r *reader) delayPassing(now time.Time) { r.passAt = now.Add(callWait) }

// readThrough records that the window has every ready row up to seq that a read with the mark could see.
func (r *reader) readThrough(seq int64, mark floors.Mark) {
	r.lastSeq = seq
	r.mark = mark
}

// moreScheduled records that more scheduled messages are due than one statement could move.
func (r *reader) moreScheduled() {
	r.scheduled = true
	r.due.state = sourceBacklog
}

// skippedRows records that a read leaves out the rows of the window's keys.
func (r *reader) skippedRows() { r.skipped = true }

// leftRows records that rows have left the window without a settle. The floor must not pass them.
func (r *reader) leftRows() {
	r.skipped = true
	r.lastSeq = 0
}

// keysFreed asks for the rows that reads have skipped, if any.
func (r *reader) keysFreed() {
	if r.skipped {
		r.ready.signal()
	}
}

func (r *reader) joinRounds() { r.mode = modeRound }

func (r *reader) readSingly() { r.mode = modeSingle }

// starve delays the next read of ready messages, which would probably skip the same rows.
func (r *reader) starve(until time.Time) {
	r.mode = modeStarved
	r.readyAt = until
}

// pinned takes the lane out of rounds, which cannot read past a pinned row.
func (r *reader) pinned() {
	if r.mode == modeRound {
		r.mode = modeSingle
	}
}

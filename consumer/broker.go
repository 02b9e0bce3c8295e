package consumer

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
)

const (
	// lookEvery is how long a consumer waits between two looks at its receiver.
	lookEvery = time.Second
	// maxIdleLooks is how many looks in a row may find no progress. By default, sources
	// take back a killed instance's messages sooner.
	maxIdleLooks = 60
	// confirmAfter is how far apart two counts of zero must be; sources count about every five seconds. One zero
	// is not enough: it may be approximate, miss messages on their way here, or come from one source of several.
	confirmAfter = 4 * time.Second
	// countHolds is how long a count, or its failure, describes its source. Several sources may take turns to report.
	countHolds = 15 * time.Second
)

// errUncounted is the only doubt that is no failure: the source works, but can never count.
var errUncounted = errors.New("the source cannot count them, so Run waits for a minute without a sign of a backlog: allow more time, or leave out Relay.UntilEmpty")

var errCountFails = errors.New("the source cannot count them all at present: see the log and `outbox status`, and run again")

// A brokerWatch decides from a source's counts when the consumer has caught up, and when to give up on that.
//
// Only a count shows an empty broker. Silence may be a group that is still joining, or a broker that is away.
type brokerWatch struct {
	state func() outbox.ReceiverState
	doubt error // why the last look did not find the consumer caught up; only the goroutine that looks uses it

	mu        sync.Mutex
	traffic   trafficWatch
	last      int64     // the last count other than zero, or 0
	zeroSince time.Time // the first of the current run of zeros
	empty     bool      // a later zero has confirmed it
	zeroAt    time.Time // the last zero
	nonzeroAt time.Time // the last count that was positive or has failed
	lowest    int64     // the lowest count since the receiver last stored a message
	idleLooks int
}

func newBrokerWatch(state func() outbox.ReceiverState) *brokerWatch {
	return &brokerWatch{state: state, lowest: unknown}
}

// Counted implements [passthrough.Watch].
func (w *brokerWatch) Counted(waiting int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.traffic.noteCount(waiting)
	if waiting >= 0 && waiting < w.lowest { // another instance may be taking them
		w.lowest = waiting
		w.idleLooks = 0
	}
	if waiting == 0 {
		w.noteZero()
		return
	}
	w.zeroSince = time.Time{}
	w.empty = false
	if waiting > 0 {
		w.nonzeroAt = time.Now()
	}
	w.last = waiting
}

func (w *brokerWatch) noteZero() {
	w.zeroAt = time.Now()
	if w.zeroSince.IsZero() {
		w.zeroSince = w.zeroAt
	}
	w.empty = time.Since(w.zeroSince) >= confirmAfter
}

// CountFailed implements [passthrough.Watch].
func (w *brokerWatch) CountFailed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nonzeroAt = time.Now()
}

// Stored implements [passthrough.Watch].
func (w *brokerWatch) Stored(n int, recent bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.traffic.noteStored(n)
	if !recent { // more may wait behind them
		w.lowest = unknown
		w.idleLooks = 0
	}
}

// look reports whether to go on receiving. The argument says whether the handlers have nothing to do.
func (w *brokerWatch) look(idle bool) bool {
	s := w.state()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.doubt = w.explain(&s)
	switch {
	case w.doubt == nil: // under traffic, the handlers may never be idle
		return !idle && !w.traffic.caughtUp
	case idle, errors.Is(w.doubt, errUncounted):
		w.idleLooks++
		return w.idleLooks <= maxIdleLooks
	default: // slow handlers must not pass for a broker that is stuck
		return true
	}
}

// explain returns nil if the consumer has caught up, and otherwise what to say if nothing changes. The caller holds the lock.
func (w *brokerWatch) explain(s *outbox.ReceiverState) error {
	switch {
	case s.Failure != "":
		return fmt.Errorf("the receiver fails, so fix this and run again: %s", s.Failure)
	case s.Full:
		return errors.New("the backlog stays at its limit: resume the outbox if it is paused, or raise Receive.MaxBacklog")
	case w.empty, w.traffic.caughtUp:
		return nil
	case w.last > 0:
		return fmt.Errorf("the source counts %d and delivers none: run again once no other instance, delay or open transaction holds them", w.last)
	case w.last == 0:
		return errors.New("the source does not report: check that its server answers, and that a source of your own keeps calling Sink.Waiting")
	case w.cannotCount():
		return errUncounted
	default:
		return errCountFails
	}
}

// cannotCount reports whether the unknown counts come from a source that never has another. Either it is
// the only source, or the others keep counting zero.
func (w *brokerWatch) cannotCount() bool {
	if w.zeroAt.IsZero() {
		return w.nonzeroAt.IsZero()
	}
	return time.Since(w.zeroAt) < countHolds && time.Since(w.nonzeroAt) > countHolds
}

package consumer

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
)

const (
	// lookEvery is how long a consumer with nothing to handle waits between two looks at its receiver.
	lookEvery = time.Second
	// maxIdleLooks is how many looks in a row may find no progress. By default, sources
	// take back a killed instance's messages sooner.
	maxIdleLooks = 60
	// confirmAfter is how far apart two counts of zero must be; sources count about every five seconds. One zero
	// is not enough: it may be approximate, miss messages on their way here, or come from one source of several.
	confirmAfter = 4 * time.Second
)

// A brokerWatch decides from a source's counts when the broker is empty, and when to give up on that.
//
// Only a count shows an empty broker. Silence may be a group that is still joining, or a broker that is away.
type brokerWatch struct {
	state func() outbox.ReceiverState
	doubt error // why the last look did not find the broker empty; only the goroutine that looks uses it

	mu        sync.Mutex
	last      int64     // the last count other than zero, or 0
	zeroSince time.Time // the first of the current run of zeros
	empty     bool      // a later zero has confirmed it
	stored    int64     // the receiver's messages at the last look
	lowest    int64     // the lowest count since it last stored any
	idleLooks int
}

func newBrokerWatch(state func() outbox.ReceiverState) *brokerWatch {
	return &brokerWatch{state: state, lowest: math.MaxInt64}
}

// noteCount notes how many messages wait at the broker. A negative count means unknown.
func (w *brokerWatch) noteCount(waiting int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if waiting >= 0 && waiting < w.lowest { // another instance may be taking them
		w.lowest = waiting
		w.idleLooks = 0
	}
	switch {
	case waiting != 0:
		w.last = waiting
		w.zeroSince = time.Time{}
		w.empty = false
	case w.zeroSince.IsZero():
		w.zeroSince = time.Now()
	default:
		w.empty = time.Since(w.zeroSince) >= confirmAfter
	}
}

// look reports whether to go on receiving. Call it only while the handlers have nothing to do,
// so that slow handlers do not pass for a broker that is stuck.
func (w *brokerWatch) look() bool {
	s := w.state()
	w.mu.Lock()
	defer w.mu.Unlock()
	if stored := s.Stored + s.Undecodable; stored != w.stored {
		w.stored = stored
		w.lowest = math.MaxInt64
		w.idleLooks = 0
	}
	w.idleLooks++
	w.doubt = w.explain(&s)
	return w.doubt != nil && w.idleLooks <= maxIdleLooks
}

// explain returns nil if the broker is empty, and otherwise what to say if nothing changes. The caller holds the lock.
func (w *brokerWatch) explain(s *outbox.ReceiverState) error {
	switch {
	case s.Failure != "":
		return fmt.Errorf("the receiver fails, so fix this and run again: %s", s.Failure)
	case s.Full:
		return errors.New("the backlog stays at its limit: resume the outbox if it is paused, or raise Receive.MaxBacklog")
	case w.empty:
		return nil
	case w.last > 0:
		return fmt.Errorf("the broker counts %d and delivers none: run again once no other instance, delay or open transaction holds them", w.last)
	case w.last < 0:
		return errors.New("the source cannot count them: see the log, or leave out Relay.UntilEmpty and end Run with a timeout")
	default:
		return errors.New("the source does not report: check that the broker answers, and that a source of your own keeps calling Sink.Waiting")
	}
}

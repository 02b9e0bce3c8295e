package consumer

import (
	"math"
	"time"
)

// unknown stands for a count that is missing or has failed.
const unknown = math.MaxInt64

// A trafficWatch decides whether a receiver has caught up while new messages keep arriving. The count
// then seldom reaches zero, because some messages are always on their way.
//
// A count does not say which messages wait. So those that are stuck go unnoticed while they are fewer than a second's traffic.
type trafficWatch struct {
	last, current round
	caughtUp      bool // the result of the last round
}

// A round lasts from one count to the first that is confirmAfter later. So it has a count from each of several sources.
type round struct {
	began   time.Time
	waiting int64                 // its highest count, including those at both ends
	stored  map[time.Duration]int // new messages, for each second since it began
}

func (w *trafficWatch) noteStored(n int) {
	if r := &w.current; !r.began.IsZero() {
		r.stored[time.Since(r.began).Truncate(time.Second)] += n
	}
}

func (w *trafficWatch) noteCount(waiting int64) {
	if waiting < 0 {
		waiting = unknown
		w.caughtUp = false
	}
	w.current.waiting = max(w.current.waiting, waiting)
	if time.Since(w.current.began) < confirmAfter {
		return
	}
	w.caughtUp = !w.last.began.IsZero() && w.current.clears(w.last.waiting)
	w.last = w.current
	w.current = round{began: time.Now(), waiting: waiting, stored: make(map[time.Duration]int)}
}

// clears reports whether the round had traffic, and has taken the messages that waited before it.
func (r *round) clears(waited int64) bool {
	var all, busiest int
	for _, n := range r.stored {
		all += n
		busiest = max(busiest, n)
	}
	switch {
	case all < 2: // one message is no traffic
		return false
	case r.waiting == unknown:
		return false
	case r.waiting < waited: // a backlog is still shrinking
		return false
	default:
		return waited <= int64(busiest)
	}
}

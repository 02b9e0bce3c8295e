package relay

import (
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// seat is what a lane's turn shares with the dispatcher.
type seat struct {
	state  atomic.Int32
	due    atomic.Bool   // a poll saw a due parked message
	newest atomic.Int64  // the highest seq that the last poll saw, or 0
	named  atomic.Bool   // a wake-up named the lane since its last read began
	news   chan struct{} // receives a value when newest or named changes

	settled time.Time // when the lane's last settle ended; only turns use it
}

// The states of a seat.
const (
	aside   = iota // the turn has no worker, and reads only small batches
	asking         // it has met a backlog, and waits for a worker
	working        // it occupies a worker
)

func newSeats(lanes int) []seat {
	seats := make([]seat, lanes)
	for i := range seats {
		seats[i].news = make(chan struct{}, 1)
	}
	return seats
}

// polled passes a poll's result to the lane's turn.
func (s *seat) polled(c dialect.Candidate) {
	if c.Due {
		s.due.Store(true)
	}
	if s.newest.Swap(c.Newest) != c.Newest {
		signal(s.news)
	}
}

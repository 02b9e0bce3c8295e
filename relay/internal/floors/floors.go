// Package floors lets polls and reads skip the index entries of settled rows; see
// [dialect.Sweeper]. A lane's floor rises only to a seq with nothing ready at or below it, now
// or later. Otherwise a newer message could overtake one that commits late.
//
// It is a state machine: the caller supplies the time and reads the horizons.
package floors

import (
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

const (
	// searchEvery is the shortest time between two horizon queries that search for ready messages.
	searchEvery = 250 * time.Millisecond
	// waitEvery replaces searchEvery while an estimated horizon keeps the floors from rising, which may take a minute.
	// A search then only reveals a counter that has restarted. Reads do not use such floors, so that only delays messages.
	// Searching less often pays, because such a search can take ten round trips.
	waitEvery = 5 * time.Second
	// followEvery is the shortest time between the extra horizon queries during a backlog.
	followEvery = 10 * time.Millisecond
	// sweepEvery is the shortest time between sweeps. A sweep searches from seq 0, and so detects a wrong floor.
	sweepEvery = 30 * time.Second
	// After a horizon query, wait at least waitFactor times its duration.
	waitFactor = 20
	// overlap is how far below the floors a search begins. A counter that has restarted is either still below them, or
	// has left new rows there.
	overlap = 16
)

// Floors holds the floor of each lane.
type Floors struct {
	// SearchEvery, if longer, replaces searchEvery.
	SearchEvery time.Duration

	lanes  []int64
	server int64 // the server that the floors came from
	sure   bool  // the last horizon's Sure field
	resets int64 // counts resets, so that results from before a reset can be discarded
	// disproved counts the horizons that showed the floors to be wrong.
	disproved int64

	// reached is a seq such that every transaction with a seq up to it has ended. pending is a horizon whose
	// transactions may still be running; once they end, reached rises to its Newest.
	reached int64
	pending *dialect.Horizon

	querying              bool
	search, sweep, follow time.Time     // the earliest time for each kind of horizon query
	interval              time.Duration // the time between the extra queries during a backlog
}

// New returns a floor of zero for each lane.
func New(lanes int) *Floors { return &Floors{lanes: make([]int64, lanes)} }

// Reset forgets the floors and the horizons. Call it at any sign of a failover.
func (f *Floors) Reset() {
	clear(f.lanes)
	f.reached = 0
	f.pending = nil
	f.resets++
}

// Resume resets the floors after an idle period, and delays the next horizon query. When messages
// are rare, floors would cost more than they save.
func (f *Floors) Resume(now time.Time) {
	if now.Sub(f.search) > 5*time.Second {
		f.Reset()
		f.search = now.Add(time.Second)
	}
}

// ForPoll returns the floors for a poll. A wrong floor delays a message until the next sweep.
func (f *Floors) ForPoll() dialect.Floors {
	return dialect.Floors{Lanes: slices.Clone(f.lanes), Server: f.server}
}

// Disproved returns how often the floors have turned out to be wrong. If it rises, the last poll may have missed messages.
func (f *Floors) Disproved() int64 { return f.disproved }

// Mark is the state of the floors before a read.
type Mark struct {
	// Floors are zero unless the engine tracks every transaction and names its server, because
	// a wrong floor would break order.
	dialect.Floors
	complete int64 // the read misses nothing up to this seq
	resets   int64
}

// ForRead returns the floors for a read that begins now.
func (f *Floors) ForRead() Mark {
	if !f.sure || f.server == 0 {
		return Mark{}
	}
	return Mark{f.ForPoll(), f.reached, f.resets}
}

// Of returns a lane's floor.
func (m Mark) Of(lane int) int64 {
	if len(m.Lanes) == 0 {
		return 0
	}
	return m.Lanes[lane]
}

// Valid reports whether a read that used m missed nothing in the lane. A reset during the read may invalidate it.
func (f *Floors) Valid(m Mark, lane int) bool { return m.Of(lane) == 0 || m.resets == f.resets }

// Rise raises a lane's floor after a read that used m and returned rows up to seq last. Call it
// once all those rows have left the ready table.
func (f *Floors) Rise(m Mark, lane int, last int64) {
	if m.resets == f.resets {
		f.lanes[lane] = max(f.lanes[lane], min(last, m.complete))
	}
}

// Query is a request for a horizon.
type Query struct {
	Above         dialect.Floors
	sweep, follow bool
	lowest        int64 // the lowest floor when the query began
	began         time.Time
	resets        int64
}

// Next returns the horizon query to run now, if one is due. During a backlog it also returns cheap queries
// that search for no messages, so that the floors keep up. The caller must call Done.
func (f *Floors) Next(now time.Time, backlog bool) (q Query, ok bool) {
	q = Query{began: now, resets: f.resets}
	switch {
	case f.querying:
		return q, false
	case now.Before(f.search):
		if !backlog || !f.sure || now.Before(f.follow) {
			return q, false
		}
		q.follow = true
		q.Above.Lanes = slices.Repeat([]int64{math.MaxInt64}, len(f.lanes))
	case now.After(f.sweep):
		q.sweep = true
	default:
		q.Above = f.ForPoll()
		for lane, floor := range f.lanes {
			q.Above.Lanes[lane] = max(0, floor-overlap)
		}
	}
	q.lowest = slices.Min(f.lanes)
	f.querying = true
	return q, true
}

// Done records the result of a horizon query. h is nil if the query failed.
func (f *Floors) Done(now time.Time, q Query, h *dialect.Horizon) {
	f.querying = false
	spare := waitFactor * now.Sub(q.began)
	if h == nil {
		f.sweep = now.Add(max(sweepEvery, spare))
		f.search = f.sweep
		f.follow = f.sweep
		return
	}
	f.interval = min(max(followEvery, 2*f.interval), searchEvery) // back off while long transactions run
	if q.resets == f.resets {
		f.take(q, h)
	}
	waits := !h.Sure && f.pending != nil && f.pending != h // an earlier horizon is still pending
	switch {
	case q.follow:
		f.follow = now.Add(max(f.interval, spare))
	case waits, *h == dialect.Horizon{}:
		f.search = now.Add(max(waitEvery, spare))
	default:
		f.search = now.Add(max(searchEvery, f.SearchEvery, spare))
	}
	if q.sweep {
		f.sweep = now.Add(max(sweepEvery, spare))
	}
}

func (f *Floors) take(q Query, h *dialect.Horizon) {
	wentBack := h.Newest < f.reached || f.pending != nil && h.Newest < f.pending.Newest
	rowBelow := h.Oldest > 0 && h.Oldest <= q.lowest
	if wentBack || rowBelow {
		f.disproved++
	}
	moreBelow := rowBelow && !q.sweep // only a sweep has seen the oldest row
	if h.Server != f.server || wentBack || moreBelow {
		f.Reset()
		f.server = h.Server
	}
	if f.pending != nil && h.Running >= f.pending.Begun {
		f.reached = f.pending.Newest
		f.pending = nil
		f.interval = followEvery
	}
	if f.pending == nil {
		f.pending = h
	}
	f.sure = h.Sure
	if q.follow {
		return
	}
	empty := f.reached
	if h.Oldest > 0 {
		empty = min(empty, h.Oldest-1)
	}
	if q.sweep { // a sweep starts from zero, so that it can lower a wrong floor
		clear(f.lanes)
		f.resets++
	}
	for lane, floor := range f.lanes {
		f.lanes[lane] = max(floor, empty)
	}
}

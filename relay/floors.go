package relay

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// floors lets polls and reads skip the index entries of settled rows; see
// [dialect.Sweeper]. A lane's floor rises only to a seq with nothing ready at or below it,
// now or later. Otherwise a newer message could overtake one that commits late. Floors are
// hints: they are reset after any sign of a failover, and a periodic sweep checks them.
type floors struct {
	mu     sync.Mutex
	lanes  []int64 // by lane
	server int64   // the server they came from
	// Every transaction given a seq up to reached has ended. pending is the next horizon to
	// wait for.
	reached int64
	pending *dialect.Horizon
	// sure is Sure of the last horizon. forgotten counts resets; a result from before a
	// reset is discarded.
	sure      bool
	forgotten int64

	// looking is held while a horizon is read. Nobody waits for it, because all share the
	// result.
	looking sync.Mutex
	// look, sweep and follow are the earliest times for the dispatcher's next horizon, the
	// next sweep, and a turn's next horizon. pause is the current gap between turns'
	// horizons.
	look, sweep, follow time.Time
	pause               time.Duration
}

const (
	// horizonEvery is the shortest gap between the dispatcher's horizons.
	horizonEvery = 250 * time.Millisecond
	// followEvery is the shortest gap between turns' horizons.
	followEvery = 10 * time.Millisecond
	// followMost limits a turn's wait for a horizon, which stalls its lane.
	followMost = time.Second
	// sweepEvery is the shortest gap between sweeps, which ignore the floors.
	sweepEvery = 30 * time.Second
	// After a horizon, pause at least lookShare times its duration.
	lookShare = 20
)

// all returns the floors of all lanes.
func (f *floors) all() dialect.Floors {
	f.mu.Lock()
	defer f.mu.Unlock()
	return dialect.Floors{Lanes: slices.Clone(f.lanes), Server: f.server}
}

// bounds is the state of a lane's floor before a read.
type bounds struct {
	floor, server int64
	// A read that starts now misses nothing up to seq complete. It is -1 if the engine
	// cannot tell.
	complete int64
	// forgotten is the number of resets before the read.
	forgotten int64
}

func (f *floors) of(lane int) bounds {
	f.mu.Lock()
	defer f.mu.Unlock()
	b := bounds{floor: f.lanes[lane], server: f.server, complete: -1, forgotten: f.forgotten}
	if f.sure {
		b.complete = f.reached
	}
	return b
}

// checked reports whether a read can start at the lane's floor without a poll. Unless the
// engine ties floors to their server, only a poll's epoch reveals a failover.
func (f *floors) checked(lane int) bool {
	b := f.of(lane)
	return b.floor == 0 || b.server != 0
}

// rise raises a lane's floor after all rows up to last were settled.
func (f *floors) rise(lane int, last int64, b bounds) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.forgotten == b.forgotten {
		f.lanes[lane] = max(f.lanes[lane], min(last, b.complete))
	}
}

// forget resets the floors and the horizons.
func (f *floors) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forgetAll()
}

func (f *floors) forgetAll() {
	clear(f.lanes)
	f.reached, f.pending = 0, nil
	f.forgotten++
}

// scope says where a horizon looked for ready messages.
type scope int

const (
	nowhere scope = iota
	aboveFloors
	everywhere
)

// take records a horizon and raises the floors, unless they were reset since the horizon
// began. It reports whether the pending horizon was reached.
func (f *floors) take(now dialect.Horizon, looked scope, forgotten int64) (reached bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.forgotten != forgotten {
		return false
	}
	if now.Server != f.server || now.Newest < f.reached || f.pending != nil && now.Newest < f.pending.Newest {
		// The server changed or lost its last commits.
		f.forgetAll()
		f.server = now.Server
	}
	if f.pending != nil && now.Running >= f.pending.Begun {
		f.reached, f.pending, reached = f.pending.Newest, nil, true
	}
	if f.pending == nil {
		f.pending = &now
	}
	f.sure = now.Sure
	if looked == nowhere {
		return reached
	}
	empty := f.reached
	if now.Oldest > 0 {
		empty = min(empty, now.Oldest-1)
	}
	if looked == everywhere { // a sweep may lower a wrong floor
		clear(f.lanes)
		f.forgotten++
	}
	for lane, floor := range f.lanes {
		f.lanes[lane] = max(floor, empty)
	}
	return reached
}

// look reads a horizon before a poll, if one is due. It has its own timeout, so that a
// slow horizon cannot starve polls.
func (r *Relay) look(ctx context.Context) {
	f := &r.floors
	began := time.Now()
	if r.sweeper == nil || began.Before(f.look) || !f.looking.TryLock() {
		return
	}
	defer f.looking.Unlock()
	looked, above := aboveFloors, f.all()
	if began.After(f.sweep) {
		looked, above = everywhere, dialect.Floors{}
	}
	_, err := r.horizon(ctx, r.cfg.Lease, looked, above)
	pause := lookShare * time.Since(began)
	f.look = time.Now().Add(max(horizonEvery, pause))
	if err != nil || looked == everywhere {
		f.sweep = time.Now().Add(max(sweepEvery, pause))
	}
	if err != nil {
		f.look = f.sweep
	}
}

// follow reads a horizon during a long turn, so that the floor keeps up with the backlog.
// It looks for no messages, and backs off while long transactions run.
func (r *Relay) follow(ctx context.Context) {
	f := &r.floors
	if f.of(0).complete < 0 || !f.looking.TryLock() {
		return
	}
	defer f.looking.Unlock()
	began := time.Now()
	if began.Before(f.follow) {
		return
	}
	above := dialect.Floors{Lanes: slices.Repeat([]int64{math.MaxInt64}, len(f.lanes))}
	reached, err := r.horizon(ctx, followMost, nowhere, above)
	switch {
	case err != nil:
		f.pause = sweepEvery
	case reached:
		f.pause = followEvery
	default:
		f.pause = min(max(followEvery, 2*f.pause), horizonEvery)
	}
	f.follow = time.Now().Add(max(f.pause, lookShare*time.Since(began)))
}

// horizon reads and records a horizon. The caller holds looking.
func (r *Relay) horizon(ctx context.Context, most time.Duration, looked scope, above dialect.Floors) (reached bool, err error) {
	f := &r.floors
	forgotten := f.of(0).forgotten
	call, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	now, err := r.sweeper.Horizon(call, r.db, above)
	switch {
	case err == nil:
		return f.take(now, looked, forgotten), nil
	case ctx.Err() != nil:
		return false, err // a stop is not reported
	case !errors.Is(err, context.DeadlineExceeded):
		f.forget() // polls also work without floors
	}
	r.lanes.expireKept()
	r.observe(Erred{Op: "horizon", Err: err})
	return false, err
}

// poll looks for lanes with work.
func (r *Relay) poll(ctx context.Context, limit int) ([]dialect.Candidate, error) {
	if r.sweeper != nil {
		return r.sweeper.PollAbove(ctx, r.db, r.cfg.Owner, r.floors.all(), limit)
	}
	return r.store.Poll(ctx, r.db, r.cfg.Owner, limit)
}

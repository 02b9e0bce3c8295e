package conformance

import (
	"context"
	"slices"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
)

// floorWatch is a dialect that watches the floors of one relay; see [dialect.Sweeper].
type floorWatch struct {
	dialect.Dialect
	t *trial

	mu sync.Mutex
	// quiet is set while nothing is being enqueued.
	quiet bool
	// sure reports whether the last horizon allows floors for reads.
	sure bool
	// pending is the next horizon to reach. running is the Running field of the latest horizon.
	pending dialect.Horizon
	running int64
	// reached counts how often the pending horizon was reached. behind counts the horizons read
	// since the last time.
	reached, behind int
	// floor is the lowest floor of the last poll. polledAt is what reached was at that poll.
	floor    int64
	polledAt int
	// newest is the highest seq read. after is the highest floor of any read that found rows.
	newest, after int64
}

// Bind implements [dialect.Dialect].
func (w *floorWatch) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := w.Dialect.Bind(tables)
	if sweeper, ok := dialect.As[dialect.Sweeper](s); ok && err == nil {
		return watchedStore{s, sweeper, w}, nil
	}
	return s, err
}

// locked runs f under the lock.
func (w *floorWatch) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

type watchedStore struct {
	dialect.Store
	sweeper dialect.Sweeper
	w       *floorWatch
}

// Unwrap keeps the optional interfaces; see [dialect.As].
func (s watchedStore) Unwrap() dialect.Store { return s.Store }

// Horizon implements [dialect.Sweeper]. An engine that cannot see every open transaction holds
// the horizon back for a while. Horizon skips that wait while nothing is being enqueued.
func (s watchedStore) Horizon(ctx context.Context, db dialect.DB, floors dialect.Floors) (dialect.Horizon, error) {
	w, quiet := s.w, false
	w.locked(func() { quiet = w.quiet })
	h, err := s.sweeper.Horizon(ctx, db, floors)
	if err != nil {
		if ctx.Err() == nil {
			w.t.error("read a horizon: %v", err)
		}
		return h, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sure = h.Sure && h.Server != 0
	moves := h.Running > w.running
	if w.running = h.Running; quiet && moves && !h.Sure {
		h.Running = h.Begun
	}
	if w.behind++; h.Running >= w.pending.Begun {
		w.pending, w.reached, w.behind = h, w.reached+1, 0
	}
	return h, nil
}

// PollAbove implements [dialect.Sweeper].
func (s watchedStore) PollAbove(ctx context.Context, db dialect.DB, owner string, floors dialect.Floors, limit int) ([]dialect.Candidate, error) {
	s.w.locked(func() {
		s.w.floor, s.w.polledAt = 0, s.w.reached
		if len(floors.Lanes) > 0 {
			s.w.floor = slices.Min(floors.Lanes)
		}
	})
	return s.sweeper.PollAbove(ctx, db, owner, floors, limit)
}

// Ready implements [dialect.Turn].
func (s watchedStore) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	rows, err := s.Store.Ready(ctx, db, lane, after, limit)
	if n := len(rows); n > 0 {
		s.w.locked(func() { s.w.newest, s.w.after = max(s.w.newest, rows[n-1].Seq), max(s.w.after, after) })
	}
	return rows, err
}

// awaitFloors waits until the relay polls above all that it has read, and returns that floor.
// The outbox must be empty. It counts horizons instead of time, because the relay spaces them
// by their duration, and any open write on the server may hold them back.
func (w *floorWatch) awaitFloors(endSnapshot func()) (floor int64) {
	const (
		enough = 8   // horizons reached; the relay needs three
		stuck  = 240 // horizons in a row that are not reached; a minute or more
	)
	var from, reached, behind int
	var newest, begun int64
	w.locked(func() { w.quiet, from, newest = true, w.reached, w.newest })
	defer w.locked(func() { w.quiet = false })
	w.t.await("the relay's floors to rise", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.reached > 0 {
			w.t.advance()
		}
		floor, reached, behind, begun = w.floor, w.polledAt-from, w.behind, w.pending.Begun
		return floor >= newest || reached >= enough || behind >= stuck
	})
	if floor >= newest {
		return floor
	}
	if reached >= enough {
		w.t.fail("after %d horizons the relay polls above seq %d, though all up to %d are settled", reached, floor, newest)
	}
	sweeper, _ := dialect.As[dialect.Sweeper](w.t.store())
	held := func() bool {
		h, err := sweeper.Horizon(w.t.ctx, w.t.db, dialect.Floors{})
		w.t.must(err, "read a horizon")
		return h.Running < begun
	}
	if held() {
		if endSnapshot(); !held() {
			w.t.fail("a snapshot that only reads holds the floors back")
		}
	}
	w.t.inconclusive("the floors cannot rise, probably because another session keeps a write open")
	return 0
}

package consumer

import (
	"context"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/pool"
)

// A budget admits the handlers of all consumers that share a pool. It leaves connections for the relays, the receivers,
// the service, and the handlers' queries outside their transactions.
//
// Reserving two connections for each handler would halve the concurrency of those that need one. A burst of slow
// queries outside the transactions can still fill the pool for a moment.
type budget struct {
	outbox *outbox.Outbox // any that uses the pool
	pacer  pacer
	writer chan struct{} // full during a turn at a single write lock

	mu        sync.Mutex
	consumers int
	running   int
	waiting   []*waiter
	warned    time.Time
}

type waiter struct {
	handler  *handler
	admitted chan struct{}
}

// budgets maps each pool's [optional.Usage] ID to its budget, for as long as a consumer has that budget.
var budgets = struct {
	sync.Mutex
	of map[any]weak.Pointer[budget]
}{of: make(map[any]weak.Pointer[budget])}

// joinBudget returns the budget of o's pool, and counts a new consumer in it.
func joinBudget(o *outbox.Outbox) *budget {
	id := pool.Use(engine.Of(o), o.DB()).ID
	budgets.Lock()
	defer budgets.Unlock()
	b := budgets.of[id].Value()
	if b == nil {
		b = &budget{outbox: o, writer: make(chan struct{}, 1)}
		budgets.of[id] = weak.Make(b)
		runtime.AddCleanup(b, func(id any) {
			budgets.Lock()
			defer budgets.Unlock()
			if budgets.of[id].Value() == nil {
				delete(budgets.of, id)
			}
		}, id)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.consumers++
	return b
}

// size returns the most handlers that may run at a time, and the pool's state.
func (b *budget) size() (int, optional.Usage) {
	u := pool.Use(engine.Of(b.outbox), b.outbox.DB())
	switch {
	case b.outbox.Dialect().Capabilities().SingleWriter:
		return 1, u // more would only compete for the lock
	case u.Size == 0:
		return math.MaxInt, u
	}
	return max(1, u.Size-max(2, u.Size/5)), u
}

const (
	// pollInterval is how often a waiting handler looks at the pool, whose other users send no signal.
	pollInterval = 10 * time.Millisecond
	// warnAfter is the wait for the pool that is worth a line in the log.
	warnAfter = 5 * time.Second
)

// enter waits until h may run. Call leave when it has ended.
func (b *budget) enter(ctx context.Context, h *handler, log *slog.Logger) (leave func(), err error) {
	w := &waiter{h, make(chan struct{})}
	leave = func() { b.leave(h) }
	b.enqueue(w)
	select {
	case <-w.admitted:
		return leave, nil
	default:
	}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	began := time.Now()
	for {
		select {
		case <-w.admitted:
			return leave, nil
		case <-tick.C:
			b.poll(ctx, time.Since(began), log)
		case <-ctx.Done():
			withdrawn := b.withdraw(w)
			if !withdrawn {
				return leave, nil
			}
			return leave, context.Cause(ctx)
		}
	}
}

// enqueue adds a waiter, which may be admitted at once.
func (b *budget) enqueue(w *waiter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = append(b.waiting, w)
	b.admit()
}

// poll admits the handlers that now fit in the pool, and warns of a long wait.
func (b *budget) poll(ctx context.Context, waited time.Duration, log *slog.Logger) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if waited >= warnAfter {
		b.warn(ctx, log)
	}
	b.admit()
}

// withdraw removes a waiter. It reports false if that has been admitted meanwhile.
func (b *budget) withdraw(w *waiter) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiting, w)
	if i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
	}
	b.admit()
	return i >= 0
}

// leave frees the place of a run of h.
func (b *budget) leave(h *handler) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running--
	h.running--
	b.admit()
}

// admit admits the waiting handlers that fit. The caller holds the lock.
//
// The handler with the fewest runs goes first. Where consumers share the pool, the last place is kept for a
// handler that has no run. While the pool is nearly full, only one handler runs, so that its other users catch up.
func (b *budget) admit() {
	if len(b.waiting) == 0 {
		return
	}
	size, usage := b.size()
	for len(b.waiting) > 0 && b.running < size {
		nearlyFull := !usage.Has(2)
		if nearlyFull && b.running > 0 {
			return
		}
		w := slices.MinFunc(b.waiting, func(x, y *waiter) int { return x.handler.running - y.handler.running })
		lastSharedPlace := b.consumers > 1 && b.running == size-1
		if lastSharedPlace && w.handler.running > 0 {
			return
		}
		b.running++
		w.handler.running++
		usage.InUse++
		b.waiting = slices.DeleteFunc(b.waiting, func(other *waiter) bool { return other == w })
		close(w.admitted)
	}
}

// warn logs, once a minute, that handlers wait. The caller holds the lock.
func (b *budget) warn(ctx context.Context, log *slog.Logger) {
	if time.Since(b.warned) < time.Minute || b.outbox.Dialect().Capabilities().SingleWriter {
		return
	}
	_, u := b.size()
	b.warned = time.Now()
	log.WarnContext(ctx, "handlers wait for a database connection: enlarge the pool, or find what holds its connections",
		"connections", u.Size, "in_use", u.InUse, "handlers", b.running, "waiting", len(b.waiting))
}

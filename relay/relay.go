package relay

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// Relay delivers the messages of one outbox. It is safe for concurrent use;
// Run is called once.
type Relay struct {
	outbox    *outbox.Outbox
	db        *sql.DB
	store     dialect.Store
	sweeper   dialect.Sweeper // nil if the engine needs no floors
	classify  func(error) dialect.Class
	publisher Publisher
	ordered   bool
	serial    Serial // nil unless the publisher is one
	cfg       Config
	observe   func(Event)
	health    *health
	woken     chan struct{} // asks the dispatcher for a poll
	named     chan struct{} // asks it to serve the lanes that wake-ups named
	lingers   atomic.Bool   // polls report each lane's newest seq
	floors    floors
	polling   time.Duration // of the last poll; only the dispatcher uses it
	pinned    []pins        // by lane
	seats     []seat        // by lane
	batch     load          // the most that one window holds
	budget    *budget
	slots     chan struct{} // holds a value for each call under way
	relaxed   atomic.Int64  // when a turn last saw a free slot, counted from created
	closing   atomic.Bool   // the dispatcher has ended, and waits for the turns
	wakes     atomic.Int64  // counts calls of Wake
	lanes     *lanes
	ran       atomic.Bool
	created   time.Time
	enough    func() bool // set during Drain
}

// New returns a relay. It checks cfg and does no I/O.
func New(o *outbox.Outbox, p Publisher, cfg Config) (*Relay, error) {
	if o == nil || p == nil {
		return nil, fmt.Errorf("new relay: %w: outbox and publisher are required", outbox.ErrInvalid)
	}
	if p, ok := p.(Retrier); ok {
		attempts, most := p.RetryDefaults()
		cfg.MaxAttempts, cfg.RetryMax = cmp.Or(cfg.MaxAttempts, attempts), cmp.Or(cfg.RetryMax, most)
	}
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("new relay: %w: %w", outbox.ErrInvalid, err)
	}
	if cfg.Listen && o.DB().Stats().MaxOpenConnections == 1 {
		return nil, fmt.Errorf("new relay: %w: listen is set, but it needs a connection of its own and the pool has one: allow more, or leave it out", outbox.ErrInvalid)
	}
	if _, ok := dialect.As[dialect.Waker](o.Store()); cfg.Listen && !ok {
		return nil, fmt.Errorf("new relay: %w: listen is set, but %s cannot wake other processes: leave it out, polling finds every message", outbox.ErrInvalid, o.Dialect().Name())
	}
	r := &Relay{
		outbox: o, db: o.DB(), store: o.Store(), classify: o.Dialect().Classify,
		publisher: p, cfg: cfg, observe: cfg.Observer.Observe,
		health: newHealth(p, &cfg), pinned: make([]pins, o.Tables().Lanes),
		woken: make(chan struct{}, 1), named: make(chan struct{}, 1), lanes: newLanes(), created: time.Now(),
		floors: floors{lanes: make([]int64, o.Tables().Lanes)},
	}
	r.sweeper, _ = dialect.As[dialect.Sweeper](r.store)
	if p, ok := p.(Orderer); ok {
		r.ordered = p.KeepsOrder()
	}
	r.serial, _ = p.(Serial)
	r.seats, r.batch = newSeats(o.Tables().Lanes), load{cfg.Batch, cfg.BatchBytes}
	r.budget = newBudget(r.batch, cfg.Workers)
	calls := cfg.Workers
	if !r.ordered {
		calls *= min(cfg.PublishConcurrency, cfg.Batch)
	}
	r.slots = make(chan struct{}, calls)
	return r, nil
}

// Run checks the database and delivers messages until ctx ends. Then it claims
// nothing more, lets publishes under way finish within Config.Grace, settles
// what was accepted, releases its lanes and returns nil. With
// Config.UntilEmpty it also returns nil when there is nothing left to do.
//
// Run returns an error only at the start: if the database is unreachable or not ready (see
// [outbox.Outbox.Check]), or if Run was called before. Later errors go to the observer,
// and the relay carries on.
func (r *Relay) Run(ctx context.Context) error {
	if r.ran.Swap(true) {
		return fmt.Errorf("relay: %w: Run was called before: make another relay", outbox.ErrInvalid)
	}
	if err := r.outbox.Check(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // a stop during the check is no error
		}
		return fmt.Errorf("relay: %w", err)
	}
	defer r.outbox.OnWakeLanes(r.WakeLanes)()
	r.observe(Started{Owner: r.cfg.Owner})
	r.serve(ctx, r.upkeep)
	return nil
}

// serve runs the dispatcher with upkeep beside it, and stops gracefully when ctx ends.
func (r *Relay) serve(ctx context.Context, upkeep func(context.Context)) {
	// work outlives ctx, so that what was accepted is settled after a stop.
	work, cancelWork := context.WithCancelCause(context.WithoutCancel(ctx))
	// publish ends after the grace period.
	publish, cancelPublish := context.WithCancelCause(work)
	defer cancelPublish(errStopped)
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case <-ctx.Done():
		case <-work.Done():
		}
		if ctx.Err() == nil {
			return // there was nothing left to do
		}
		r.observe(Stopping{})
		if !sleep(work, r.cfg.Grace) {
			return
		}
		cancelPublish(errStopped)
		if sleep(work, abandonAfter+r.cfg.Grace) {
			cancelWork(errStopped) // the database does not answer either
		}
	})
	defer watch.Wait()
	defer cancelWork(errStopped)

	side, stopSide := context.WithCancel(ctx)
	var beside sync.WaitGroup
	defer beside.Wait()
	defer stopSide()
	beside.Go(func() { upkeep(side) })
	r.dispatch(ctx, work, publish)
}

// forget resets the floors and releases kept lanes, in case the server has changed.
func (r *Relay) forget() {
	r.floors.forget()
	r.lanes.expireKept()
}

// erred observes a failed operation and replaces connections that a failover
// has made read-only.
func (r *Relay) erred(ctx context.Context, op string, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return // a stop and a lost lease have their own events
	}
	r.forget()
	r.observe(Erred{Op: op, Err: err})
	r.replaceReadOnly(ctx, err)
}

func (r *Relay) replaceReadOnly(ctx context.Context, err error) {
	if r.classify(err) != dialect.ReadOnly {
		return
	}
	// We cannot tell which connection it was, so close all idle ones.
	for range r.db.Stats().Idle {
		conn, err := r.db.Conn(ctx)
		if err != nil {
			return
		}
		_ = conn.Raw(func(any) error { return driver.ErrBadConn })
		_ = conn.Close()
	}
}

// sleep waits and reports whether the context is still alive.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

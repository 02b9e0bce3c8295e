package bench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// fleet is a set of in-process relays, each with its own pool.
type fleet struct {
	outbox    *outbox.Outbox
	relays    int
	config    relay.Config
	publisher relay.Publisher
	// wrap, if set, wraps each pool.
	wrap func(*sql.DB) *sql.DB
	// settled, if set, receives the number of messages settled so far.
	settled func(total int64)
	// shared makes the relays use the outbox itself, so that they get its wake-ups.
	shared bool
	// polled, if set, receives the number of relays that have polled.
	polled func(relays int64)
}

// start starts the relays. stop ends them and returns their first error of any kind.
func (r *run) start(ctx context.Context, f fleet) (stop func() error, err error) {
	if f.publisher == nil {
		f.publisher = ordered(func([]relay.Message) {})
	}
	ctx, cancel := context.WithCancel(ctx)
	var (
		group sync.WaitGroup
		total atomic.Int64
		began atomic.Int64
		mu    sync.Mutex
		first error
		taps  []*sql.DB
	)
	note := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if first == nil && ctx.Err() == nil { // ignore errors caused by the stop
			first = err
		}
	}
	stop = func() error {
		cancel()
		group.Wait()
		for _, db := range taps {
			_ = db.Close()
		}
		mu.Lock()
		defer mu.Unlock()
		return first
	}
	other := f.config.Observer
	f.config.Observer = relay.ObserverFunc(func(e relay.Event) {
		switch e := e.(type) {
		case relay.Settled:
			n := total.Add(int64(e.Published))
			if f.settled != nil {
				f.settled(n)
			}
		case relay.Erred:
			note(fmt.Errorf("relay: %s: %w", e.Op, e.Err))
		case relay.ArchiveFailed:
			note(fmt.Errorf("relay: archive: %w", e.Err))
		}
		if other != nil {
			other.Observe(e)
		}
	})
	for i := range f.relays {
		o := f.outbox
		if !f.shared {
			if o, err = r.again(ctx, f.outbox, i+1); err != nil {
				_ = stop() // report the original error
				return nil, err
			}
		}
		if f.wrap != nil {
			db := f.wrap(o.DB())
			taps = append(taps, db)
			if o, err = outbox.New(db, r.target.Dialect, outbox.Config{Prefix: o.Tables().Prefix, Lanes: o.Tables().Lanes}); err != nil {
				_ = stop() // report the original error
				return nil, err
			}
		}
		cfg := f.config
		if f.polled != nil {
			var once sync.Once
			cfg.Observer = relay.ObserverFunc(func(e relay.Event) {
				if _, ok := e.(relay.Polled); ok {
					once.Do(func() { f.polled(began.Add(1)) })
				}
				f.config.Observer.Observe(e)
			})
		}
		rl, err := relay.New(o, f.publisher, cfg)
		if err != nil {
			_ = stop() // report the original error
			return nil, err
		}
		group.Go(func() {
			if err := rl.Run(ctx); err != nil {
				note(err)
			}
		})
	}
	return stop, nil
}

// stalled is the longest time that a drain may run without settling a message.
const stalled = 2 * time.Minute

// tally is a running count that a measure can wait for, such as that of settled messages.
type tally struct {
	what  string // the counted event, for the error after a stall
	total atomic.Int64
	moved chan struct{} // signals that the total has grown
}

func newTally(what string) *tally { return &tally{what: what, moved: make(chan struct{}, 1)} }

// add records a running total. Totals may arrive out of order.
func (t *tally) add(total int64) {
	for was := t.total.Load(); total > was && !t.total.CompareAndSwap(was, total); {
		was = t.total.Load()
	}
	select {
	case t.moved <- struct{}{}:
	default: // a signal is already pending
	}
}

// await waits until the total is n.
func (t *tally) await(ctx context.Context, n int64) error {
	quiet := time.NewTimer(stalled)
	defer quiet.Stop()
	for t.total.Load() < n {
		select {
		case <-t.moved:
			quiet.Reset(stalled)
		case <-quiet.C:
			return fmt.Errorf("no %s for %v", t.what, stalled)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// drain starts the relays and waits until n messages are settled. The time that it returns includes their start.
func (r *run) drain(ctx context.Context, n int, f fleet) (time.Duration, error) {
	settled := f.tally()
	began := time.Now()
	stop, err := r.start(ctx, f)
	if err != nil {
		return 0, err
	}
	err = settled.await(ctx, int64(n))
	took := time.Since(began)
	return took, r.stopped(stop, err)
}

// tally returns a tally of settled messages, keeping any existing callback.
func (f *fleet) tally() *tally {
	settled := newTally("message was settled")
	other := f.settled
	f.settled = func(total int64) {
		if other != nil {
			other(total)
		}
		settled.add(total)
	}
	return settled
}

// starter starts relays on an outbox. polled waits until each relay has polled. stop ends the relays
// and returns their first error of any kind. If a relay ends by itself, the starter calls fail.
type starter func(ctx context.Context, o *outbox.Outbox, fail context.CancelCauseFunc) (polled, stop func() error, err error)

// warmDrainRate measures the drain rate of warmed-up relays. The bench holds all lanes until
// every relay has polled. An untimed drain follows, because a session's first
// statements are much slower. It then holds the lanes again, refills the tables, and
// times from the first release until nothing is ready.
func (r *run) warmDrainRate(n int, start starter) sampler {
	return func(ctx context.Context) (_ []float64, err error) {
		ctx, fail := context.WithCancelCause(ctx)
		defer fail(nil)
		o, err := r.outbox(ctx)
		if err != nil {
			return nil, err
		}
		letGo, err := r.hold(ctx, o)
		if err != nil {
			return nil, err
		}
		polled, stop, err := start(ctx, o, fail)
		if err != nil {
			return nil, err
		}
		took, err := func() (took time.Duration, err error) {
			if err := polled(); err != nil {
				return 0, err
			}
			for _, last := range []bool{false, true} {
				if last {
					if letGo, err = r.hold(ctx, o); err != nil {
						return 0, err
					}
				}
				if err := r.fill(ctx, enqueueIn(o), n, small); err != nil {
					return 0, err
				}
				if err := r.tidy(ctx, tablesOf(o)...); err != nil {
					return 0, err
				}
				began := time.Now()
				if err := letGo(); err != nil {
					return 0, err
				}
				if err := r.emptied(ctx, o, n); err != nil {
					return 0, err
				}
				took = time.Since(began)
			}
			return took, nil
		}()
		if err := r.stopped(stop, err); err != nil {
			return nil, err
		}
		return []float64{perSecond(n, took)}, r.drop(ctx, tablesOf(o)...)
	}
}

// emptied waits until none of the n messages is ready.
func (r *run) emptied(ctx context.Context, o *outbox.Outbox, n int) error {
	began := time.Now()
	for {
		work, _, err := o.Store().Pending(ctx, o.DB(), benchOwner)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil || !work:
			return err
		case time.Since(began) > stalled+time.Duration(n)*time.Millisecond:
			return fmt.Errorf("%d messages were not drained in %v", n, time.Since(began))
		}
		backoff.Sleep(ctx, 5*time.Millisecond)
	}
}

// inProcess starts relays in this process.
func (r *run) inProcess(relays int) starter {
	return func(ctx context.Context, o *outbox.Outbox, _ context.CancelCauseFunc) (polled, stop func() error, err error) {
		all := newTally("relay polled")
		stop, err = r.start(ctx, fleet{
			outbox: o, relays: relays, polled: all.add,
			config: relay.Config{Batch: 1000, Retention: relay.NoRetention, PollMax: PollMax},
		})
		return func() error { return all.await(ctx, int64(relays)) }, stop, err
	}
}

// asProcesses starts each relay in its own process.
func (r *run) asProcesses(relays int) starter {
	return func(ctx context.Context, o *outbox.Outbox, fail context.CancelCauseFunc) (polled, stop func() error, err error) {
		var running []Process
		stop = func() error {
			for _, p := range running {
				p.Stop()
			}
			return nil
		}
		for range relays {
			p, err := r.target.Process(ctx, o.Tables().Prefix, o.Tables().Lanes)
			if err != nil {
				_ = stop() // report the original error
				return nil, nil, err
			}
			running = append(running, p)
			go func() {
				if err, early := <-p.Ended; early {
					fail(err)
				}
			}()
		}
		return func() error {
			for _, p := range running {
				select {
				case <-p.Polled:
				case <-ctx.Done():
					return context.Cause(ctx)
				case <-time.After(stalled):
					return fmt.Errorf("a process did not poll for %v", stalled)
				}
			}
			return nil
		}, stop, nil
	}
}

// benchOwner is the owner of the lanes that the bench holds.
const benchOwner = "bench"

// hold claims all lanes, concurrently if the engine allows, and waits for lanes that a relay still
// owns. letGo releases the lanes on the same connections.
func (r *run) hold(ctx context.Context, o *outbox.Outbox) (letGo func() error, err error) {
	const long = time.Hour
	began := time.Now()
	epochs := make([]int64, o.Tables().Lanes)
	each := func(do func(ctx context.Context, lane int) error) error {
		if r.base.OneWriter {
			for lane := range epochs {
				if err := do(ctx, lane); err != nil {
					return err
				}
			}
			return nil
		}
		return together(ctx, len(epochs), do)
	}
	err = each(func(ctx context.Context, lane int) (err error) {
		for ok := false; !ok; backoff.Sleep(ctx, time.Millisecond) {
			epochs[lane], ok, err = o.Store().Claim(ctx, o.DB(), lane, benchOwner, long)
			switch {
			case err != nil || ok:
				return err
			case time.Since(began) > stalled:
				return fmt.Errorf("lane %d could not be held", lane)
			}
		}
		return nil
	})
	return func() error {
		return each(func(ctx context.Context, lane int) error {
			return o.Store().Release(ctx, o.DB(), dialect.Lease{Lane: lane, Owner: benchOwner, Epoch: epochs[lane]})
		})
	}, err
}

// stopped calls stop and returns err with the relays' first error added. If err is nil, it records
// the relays' error as a note in the report and returns nil.
func (r *run) stopped(stop func() error, err error) error {
	met := stop()
	switch {
	case met == nil || errors.Is(err, context.Canceled):
		return err
	case err != nil:
		return fmt.Errorf("%w (first error: %w)", err, met)
	}
	r.note("a relay met an error and went on: " + met.Error())
	return nil
}

// perSecond returns the rate of n events in the time that they took.
func perSecond(n int, took time.Duration) float64 {
	return float64(n) / max(took, time.Nanosecond).Seconds()
}

// filled returns a new, tidied outbox with n messages.
func (r *run) filled(ctx context.Context, n, size int) (*outbox.Outbox, error) {
	o, err := r.outbox(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.fill(ctx, enqueueIn(o), n, size); err != nil {
		return nil, err
	}
	return o, r.tidy(ctx, tablesOf(o)...)
}

// filledLoop is like filled for the hand-written loop.
func (r *run) filledLoop(ctx context.Context, n, size int) (tables, error) {
	t, err := r.loopTables(ctx)
	if err != nil {
		return t, err
	}
	if err := r.fill(ctx, r.insertIn(t), n, size); err != nil {
		return t, err
	}
	return t, r.tidy(ctx, t.loop)
}

// gauge measures the drain that do performs.
type gauge func(do func() (time.Duration, error)) ([]float64, error)

// rate returns a gauge of messages per second.
func rate(n int) gauge {
	return func(do func() (time.Duration, error)) ([]float64, error) {
		took, err := do()
		return []float64{perSecond(n, took)}, err
	}
}

// drained fills new tables, drains them and removes them. g measures only the drain.
func (r *run) drained(n, size int, f fleet, g gauge) sampler {
	return func(ctx context.Context) ([]float64, error) {
		o, err := r.filled(ctx, n, size)
		if err != nil {
			return nil, err
		}
		f := f
		f.outbox = o
		figures, err := g(func() (time.Duration, error) { return r.drain(ctx, n, f) })
		if err != nil {
			return nil, err
		}
		return figures, r.drop(ctx, tablesOf(o)...)
	}
}

// drainRate is like drained, and measures messages per second.
func (r *run) drainRate(n, size int, f fleet) func(ctx context.Context) ([]float64, error) {
	return r.drained(n, size, f, rate(n))
}

// loopRate is drainRate for the hand-written loop.
func (r *run) loopRate(n, size, batch, loops int, mark func([]int64) (string, []any)) func(ctx context.Context) ([]float64, error) {
	return r.loopDrained(n, size, batch, loops, mark, rate(n))
}

func (r *run) loopDrained(n, size, batch, loops int, mark func([]int64) (string, []any), g gauge) sampler {
	return func(ctx context.Context) ([]float64, error) {
		t, err := r.filledLoop(ctx, n, size)
		if err != nil {
			return nil, err
		}
		figures, err := g(func() (time.Duration, error) { return r.loop(t.db, t, batch, mark).drain(ctx, n, loops) })
		if err != nil {
			return nil, err
		}
		return figures, r.drop(ctx, t.loop, t.business)
	}
}

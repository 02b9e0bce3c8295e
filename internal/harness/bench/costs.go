package bench

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// allocated returns how many objects and bytes the process has allocated so far.
func allocated() (objects, bytes uint64) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.Mallocs, m.TotalAlloc
}

// heap returns the bytes in use after a garbage collection.
func heap() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func memory(ctx context.Context, r *run) error {
	drain := r.drained(r.scale.drain, small, func(n int, do func() (time.Duration, error)) ([]float64, error) {
		runtime.GC()
		objects, bytes := allocated()
		_, err := do()
		objectsAfter, bytesAfter := allocated()
		return []float64{float64(objectsAfter-objects) / float64(n), float64(bytesAfter-bytes) / float64(n)}, err
	})
	got, err := r.rounds(ctx, r.opts.Rounds, "batch 1000, 200 B", r.side("relay", fast, drain), r.side("loop", loops{}, drain))
	if err != nil {
		return err
	}
	r.emit(row{
		what: "allocations", unit: "a message", less: true, ours: got[0][0], against: "loop with UPDATE", base: got[1][0],
		goal: "memory/allocations",
	})
	r.emit(row{what: "bytes allocated, 200 B of payload", unit: "B a message", less: true, ours: got[0][1], against: "loop with UPDATE", base: got[1][1]})
	return r.heapGrowth(ctx)
}

// heapGrowth compares the heap near the start and near the end of a long drain.
func (r *run) heapGrowth(ctx context.Context) error {
	n := r.scale.memory
	r.progress("%d messages in one drain", n)
	g, err := fast.open(ctx, r)
	if err != nil {
		return err
	}
	if err := r.backlog(ctx, g, n); err != nil {
		return err
	}
	var mu sync.Mutex
	var at [2]float64 // the heap after 10% and after 90% of the drain
	b := trial.NewBroker(0)
	b.OnMark = func(total int) {
		mu.Lock()
		defer mu.Unlock()
		for i, part := range []int{1, 9} {
			if at[i] == 0 && total >= n*part/10 {
				at[i] = heap() / (1 << 20)
			}
		}
	}
	if _, err := g.Drain(ctx, b, n); err != nil {
		return err
	}
	r.emit(row{
		what: fmt.Sprintf("heap after 90%% of %s messages", trial.Number(float64(n))), unit: "MiB", less: true,
		ours: at[1:], against: "after 10%", base: at[:1],
		goal: "memory/flat",
	})
	return nil
}

func roundTrips(ctx context.Context, r *run) error {
	db, err := r.pool(ctx, 1)
	if err != nil {
		return err
	}
	for _, batch := range []int{100, 1000} {
		n := r.scale.batch(batch, small)
		sides := r.four(batch, func(ctx context.Context, g *rig) ([]float64, error) {
			var c counter
			through := c.tap(db)
			defer through.Close() //nolint:errcheck // this closes only the tap's connections
			if err := g.through(through); err != nil {
				return nil, err
			}
			_, err := r.drained(n, small, rate)(ctx, g)
			return []float64{float64(c.asked.Load()) / float64(n) * 1000}, err
		})
		what := fmt.Sprintf("batch %d", batch)
		got, err := r.rounds(ctx, 1, what, sides[:3]...) // both loops send as many statements
		if err != nil {
			return err
		}
		for i, keep := range retentions {
			r.emit(row{
				what: what + ", retention " + keep, unit: "for 1,000 messages", less: true,
				ours: got[i][0], against: "loop with UPDATE", base: got[2][0], note: "from start to stop",
			})
		}
	}
	return nil
}

func logBytes(ctx context.Context, r *run) error {
	if r.base.LogBytes == nil {
		r.note("log-bytes: the benchmark cannot tell how much this engine writes to its log")
		return nil
	}
	n := r.scale.drain
	// Measure the log bytes that the fill and the drain write, without the tidying after each.
	sides := r.four(1000, func(ctx context.Context, g *rig) (figures []float64, _ error) {
		fill := func() error { return r.fill(ctx, g, n, nil) }
		drain := func() error { _, err := g.drain(ctx, n); return err }
		for _, part := range []func() error{fill, drain} {
			before, err := r.base.LogBytes(ctx, r.db)
			if err != nil {
				return nil, err
			}
			if err := part(); err != nil {
				return nil, err
			}
			after, err := r.base.LogBytes(ctx, r.db)
			if err != nil {
				return nil, err
			}
			figures = append(figures, float64(after-before)/float64(n))
			if err := r.tidy(ctx, g.tables...); err != nil {
				return nil, err
			}
		}
		return figures, nil
	})
	got, err := r.rounds(ctx, min(r.opts.Rounds, fewRounds), "batch 1000, 200 B", sides...)
	if err != nil {
		return err
	}
	const unit = "B a message"
	r.emit(row{what: "enqueue, 500 a transaction", unit: unit, less: true, ours: got[0][0], against: "hand-written INSERT", base: got[2][0]})
	for i, keep := range retentions {
		for j, form := range forms {
			r.emit(row{what: "drain, retention " + keep, unit: unit, less: true, ours: got[i][1], against: form, base: got[2+j][1]})
		}
	}
	return nil
}

func idleCPU(ctx context.Context, r *run) error {
	if _, ok := processTime(); !ok {
		r.note("idle-cpu: this system does not report CPU time")
		return nil
	}
	// idle returns the steady-state CPU time in milliseconds per minute.
	idle := func(ctx context.Context, g *rig) (figures []float64, err error) {
		g.Note = nil // any error spoils the figure
		err = g.Run(ctx, trial.NewBroker(0), func(ctx context.Context) error {
			backoff.Sleep(ctx, r.scale.idle/10)
			debug.FreeOSMemory() // otherwise the scavenger runs during the measurement
			before, _ := processTime()
			began := time.Now()
			backoff.Sleep(ctx, r.scale.idle)
			after, _ := processTime()
			figures = []float64{(after - before).Seconds() * 1e3 / time.Since(began).Minutes()}
			return nil
		})
		return figures, err
	}
	got, err := r.rounds(ctx, 1, fmt.Sprintf("over %v", r.scale.idle), r.side("relay", fleet{}, idle), r.side("loop", loops{interval: loopInterval}, idle))
	if err != nil {
		return err
	}
	r.emit(row{
		what: fmt.Sprintf("over %v", r.scale.idle), unit: "ms of processor time a minute", less: true,
		ours: got[0][0], against: "loop every 100 ms", base: got[1][0],
	})
	return nil
}

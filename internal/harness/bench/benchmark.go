package bench

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/relay"
)

// Benchmark runs the main measures and their baselines as Go benchmarks, for `go test
// -bench` and benchstat.
func Benchmark(b *testing.B, target Target, scale Scale) {
	b.Helper()
	r, err := start(b.Context(), target, Options{Scale: scale, NotDurable: true})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(r.close)

	b.Run("drain/retention=0", func(b *testing.B) { benchmarkDrain(b, r, fast) })
	b.Run("drain/retention=24h", func(b *testing.B) { benchmarkDrain(b, r, fleet{config: relay.Config{Batch: 1000}}) })
	b.Run("drain/loop", func(b *testing.B) { benchmarkDrain(b, r, loops{}) })
	benchmarkEnqueue(b, r)
}

// benchmarkDrain times only the drains.
func benchmarkDrain(b *testing.B, r *run, e entrant) {
	b.Helper()
	side := r.side("", e, r.drained(r.scale.drain, small, func(_ int, do func() (time.Duration, error)) ([]float64, error) {
		b.StartTimer()
		defer b.StopTimer()
		_, err := do()
		return nil, err
	}))
	for b.Loop() {
		b.StopTimer()
		if _, err := side.Sample(b.Context()); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
	b.ReportMetric(trial.PerSecond(r.scale.drain*b.N, b.Elapsed()), "messages/s")
}

func benchmarkEnqueue(b *testing.B, r *run) {
	b.Helper()
	ours, loop, err := r.producers(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	src := r.source(small)
	for i, w := range ways(ours, loop, 1) {
		b.Run("enqueue/"+[]string{"outbox", "insert", "bare"}[i], func(b *testing.B) {
			for n := 0; b.Loop(); n++ {
				if err := w.send(b.Context(), src.Messages(n, w.messages)...); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	b.Run("idle-poll", func(b *testing.B) {
		empty, err := r.outbox(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		for b.Loop() {
			if lanes, err := empty.Store().Poll(b.Context(), r.db, "bench", 8); err != nil || len(lanes) > 0 {
				b.Fatalf("poll: %v, %v", lanes, err)
			}
		}
	})
}

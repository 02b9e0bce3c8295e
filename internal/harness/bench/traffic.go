package bench

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// paced returns a probe of the median and the p99 of the latency, and of the rate that the writers reached.
func (r *run) paced(rate int) probe {
	return func(ctx context.Context, g *rig) ([]float64, error) {
		got, err := g.Latency(ctx, rate, r.scale.paced)
		return []float64{got.Median, got.P99, got.Rate}, err
	}
}

// noteRate adds a note if the writers of any side missed their rate. Each side's last figure is the rate that they reached.
func (r *run) noteRate(rate int, got [][][]float64) {
	least := float64(rate)
	for _, figures := range got {
		for _, reached := range figures[len(figures)-1] {
			least = min(least, reached)
		}
	}
	if least*1.1 < float64(rate) {
		r.note(fmt.Sprintf("%s: the writers could not keep up with %d/s: they reached %s/s or more", r.measure, rate, trial.Number(least)))
	}
}

func latency(ctx context.Context, r *run) error {
	business, err := r.business(ctx)
	if err != nil {
		return err
	}
	for _, rate := range r.scale.rates {
		what := fmt.Sprintf("%d/s", rate)
		got, err := r.rounds(ctx, r.opts.Rounds, what,
			r.side("wake-up", fleet{business: business, woken: true, shared: true}, r.paced(rate)),
			r.side("polling", fleet{business: business}, r.paced(rate)),
			r.side("loop", loops{business: business, batch: trial.SteadyBatch, interval: loopInterval}, r.paced(rate)))
		if err != nil {
			return err
		}
		r.noteRate(rate, got)
		chart := Chart{Title: "Commit to publish", X: "messages/s", Y: "ms", Log: true, LogY: true}
		for i, mode := range []string{"wake-up", "polling"} {
			for j, p := range []string{"p50", "p99"} {
				w := row{
					what: fmt.Sprintf("%s, %s, %s", what, mode, p), unit: "ms", less: true,
					ours: got[i][j], against: "loop every 100 ms", base: got[2][j],
				}
				if p == "p50" && (mode == "polling" || rate == 500) {
					w.goal = "latency/" + mode
				}
				r.emit(w)
				r.plot(chart, mode+" "+p, float64(rate), got[i][j])
			}
		}
		r.plot(chart, "loop p50", float64(rate), got[2][0])
		r.plot(chart, "loop p99", float64(rate), got[2][1])
	}
	return nil
}

// steadily returns a probe of three costs, the latency, and the rate that the writers reached.
func (r *run) steadily(rate int, during time.Duration) probe {
	return func(ctx context.Context, g *rig) ([]float64, error) {
		db, err := r.pool(ctx, 1)
		if err != nil {
			return nil, err
		}
		g.Sessions = max(16, db.Stats().OpenConnections) // more than a relay with default settings uses
		if most := db.Stats().MaxOpenConnections; most > 0 {
			g.Sessions = min(g.Sessions, most)
		}
		costs, got, err := g.Steady(ctx, rate, during)
		return []float64{costs.CPU, costs.Commits, costs.LogBytes, got.Median, got.P99, got.Rate}, err
	}
}

// steady measures what steady traffic costs the server, and the latency that this buys.
func steady(ctx context.Context, r *run) error {
	if !r.hasLoop() {
		return errNoLoop
	}
	business, err := r.business(ctx)
	if err != nil {
		return err
	}
	// A short trial shows whether the server reports any cost.
	loop := loops{business: business, batch: trial.SteadyBatch, interval: trial.SteadyPause}
	first, err := r.side("", loop, r.steadily(r.scale.steady[0], 0)).Sample(ctx)
	if err != nil || !slices.ContainsFunc(first[:3], func(cost float64) bool { return !math.IsNaN(cost) }) {
		return err
	}
	figures := []struct{ what, unit string }{
		{"server CPU", "µs a message"}, {"commits", "a message"}, {"log bytes", "B a message"}, {"latency, p50", "ms"}, {"latency, p99", "ms"},
	}
	for _, rate := range r.scale.steady {
		p := r.steadily(rate, r.scale.paced)
		sides := []trial.Side{
			r.side("polling", fleet{business: business}, p), r.side("woken", fleet{business: business, woken: true}, p), r.side("loop", loop, p),
		}
		got, err := r.rounds(ctx, min(r.opts.Rounds, r.scale.steadyRounds), fmt.Sprintf("%d/s", rate), sides...)
		if err != nil {
			return err
		}
		r.noteRate(rate, got)
		for i, s := range sides[:2] {
			for j, f := range figures {
				if !slices.ContainsFunc(slices.Concat(got[i][j], got[2][j]), math.IsNaN) { // otherwise a note says why
					r.emit(row{
						what: fmt.Sprintf("%d/s, %s: %s", rate, s.Name, f.what), unit: f.unit, less: true,
						ours: got[i][j], against: "loop every 25 ms", base: got[2][j],
					})
				}
			}
		}
	}
	return nil
}

func busy(ctx context.Context, r *run) error {
	business, err := r.business(ctx)
	if err != nil {
		return err
	}
	n := r.scale.drain
	// writers returns a probe of the writers' p99 and the drain rate. Without a drain, they run for a fixed time.
	writers := func(drained bool) probe {
		return func(ctx context.Context, g *rig) ([]float64, error) {
			if err := r.backlog(ctx, g, n); err != nil {
				return nil, err
			}
			var took time.Duration
			ms, err := g.Writers(ctx, n, func(ctx context.Context) (err error) {
				if drained {
					took, err = g.drain(ctx, n)
				} else {
					backoff.Sleep(ctx, r.scale.polls)
				}
				return err
			})
			return []float64{trial.Percentile(ms, 99), trial.PerSecond(n, took)}, err
		}
	}
	ours := fleet{config: fast.config, business: business}
	what := fmt.Sprintf("writers %d", trial.BusyWriters)
	got, err := r.rounds(ctx, r.opts.Rounds, what,
		r.side("with a relay", ours, writers(true)), r.side("without", ours, writers(false)),
		r.side("with the loop", loops{business: business}, writers(true)))
	if err != nil {
		return err
	}
	r.emit(row{what: what + ": drained", unit: "messages/s", ours: got[0][1], against: "loop with UPDATE", base: got[2][1]})
	r.emit(row{what: what + ": p99 of a writer's transaction with a relay", unit: "ms", less: true, ours: got[0][0], against: "without a relay", base: got[1][0]})
	r.emit(row{what: what + ": p99 of a writer's transaction with a relay", unit: "ms", less: true, ours: got[0][0], against: "with the loop", base: got[2][0]})
	return nil
}

package main

import (
	"context"
	"math"
	"math/rand/v2"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// This file measures a service whose instances commit messages and relay them.

// instance returns the instance that gets request n. Every run makes the same choices.
func (t *relayTrial) instance(n int) trial.Contender {
	if o, ok := t.Producer.(ours); ok && o.apart {
		return t.Producer
	}
	dice := rand.New(rand.NewPCG(2, uint64(n))) //nolint:gosec // any seed will do
	return t.Relays[dice.IntN(len(t.Relays))]
}

// random commits single messages at random times and instances. Its CPU times include the producers' transactions.
func (t *relayTrial) random(ctx context.Context) (figures []float64, err error) {
	p := &trial.Pace{Source: source, Rate: t.rate, Random: rand.New(rand.NewPCG(1, 2))}
	counted := p.Count(t.duration)
	warm := min(counted, max(60, t.rate)) // at the same rate, since a relay adapts to its traffic
	b := trial.NewBroker(warm + counted)
	p.Send = func(ctx context.Context, n int, m outbox.Message) error {
		defer b.Sent(n)
		return t.instance(n).Send(ctx, m)
	}
	var own, server, rate float64
	err = t.Run(ctx, b, func(ctx context.Context) (err error) {
		if _, _, err := p.Run(ctx, warm); err != nil {
			return err
		}
		cpu := startCPUMeter(ctx, t.db)
		if _, rate, err = p.Run(ctx, counted); err != nil {
			return err
		}
		own, server = cpu.microseconds()
		return b.Await(ctx, p.Next)
	})
	own, server = own/float64(counted), server/float64(counted)
	all := own + server
	if t.db.engine == sqliteEngine {
		server = math.NaN()
	}
	median, p99 := b.Latency(warm)
	return []float64{p99, median, all, own, server, rate}, err
}

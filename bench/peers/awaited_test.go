package main

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

var awaited = measure[*relayTrial]{name: "awaited", run: (*relayTrial).awaited}

// awaited commits each message as soon as the one before it is published.
func (t *relayTrial) awaited(ctx context.Context) ([]float64, error) {
	warm := t.messages / 5
	b, arrived := trial.NewBroker(warm+t.messages), make(chan struct{}, 1)
	b.OnArrival = func() { arrived <- struct{}{} }
	var took time.Duration
	err := t.Run(ctx, b, func(ctx context.Context) error {
		var began time.Time
		for n := range b.Len() {
			if n == warm {
				began = time.Now()
			}
			if err := t.instance(n).Send(ctx, source.Message(n)); err != nil {
				return err
			}
			select {
			case <-arrived:
			case <-time.After(trial.Patience):
				return trial.ErrStalled
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		took = time.Since(began)
		return nil
	})
	return []float64{trial.PerSecond(t.messages, took)}, err
}

package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// A measure returns one figure per column.
type measure struct {
	name    string
	relays  int
	run     func(*trial, context.Context) ([]float64, error)
	columns []string
}

var measures = []measure{
	{"drain", 1, (*trial).drain, []string{"messages/s", "duplicates", "out of order"}},
	{"order", 2, (*trial).drain, []string{"messages/s", "duplicates", "out of order"}},
	{"latency", 1, (*trial).latency, []string{"p99, ms", "median, ms", "sent/s", "lost"}},
	{"writers", 1, (*trial).writers, []string{"p99, ms", "median, ms", "commits/s", "drained/s"}},
	{"steady", 1, (*trial).steady, []string{"server CPU, µs", "commits", "log bytes", "median, ms", "p99, ms", "sent/s"}},
}

// drain times a backlog from the start of the relays to their last commit.
func (t *trial) drain(ctx context.Context) ([]float64, error) {
	if err := t.fill(ctx, t.messages); err != nil {
		return nil, err
	}
	b := newBroker(t.messages)
	took, err := t.relay(ctx, b, nil)
	return []float64{float64(t.messages) / took.Seconds(), float64(b.duplicates.Load()), float64(b.overtaken.Load())}, err
}

// latency sends at a steady rate, and times each message from its commit to its publish.
func (t *trial) latency(ctx context.Context) ([]float64, error) {
	counted := max(1, int(t.duration.Seconds()*float64(t.rate)))
	n := counted + counted/4 // the first messages only wake the relay
	b, committed := newBroker(n), make([]time.Duration, n)
	_, err := t.relay(ctx, b, func(ctx context.Context) error {
		return t.pace(ctx, 0, n, func(e event) error {
			err := t.relays[0].send(ctx, e)
			committed[e.N] = time.Since(b.began)
			return err
		})
	})
	if err != nil && !errors.Is(err, errStalled) {
		return nil, err
	}
	waits := b.waits(committed, n-counted)
	if len(waits) == 0 {
		return nil, err
	}
	sent := float64(n) / slices.Max(committed).Seconds()
	return []float64{quantile(waits, 0.99), quantile(waits, 0.5), sent, float64(b.missing())}, nil
}

// writers times the transactions of eight busy writers during a drain.
func (t *trial) writers(ctx context.Context) ([]float64, error) {
	if err := t.fill(ctx, t.messages); err != nil {
		return nil, err
	}
	write := func(ctx context.Context, more func(sent int) bool) ([]float64, error) {
		times := make([][]float64, 8)
		writers, ctx := errgroup.WithContext(ctx)
		for w := range times {
			writers.Go(func() error {
				for i := 0; i == 0 || more(i); i++ {
					e, began := eventAt(t.messages+i*len(times)+w), time.Now()
					if err := t.producer.send(ctx, e); err != nil {
						return err
					}
					times[w] = append(times[w], time.Since(began).Seconds()*1e3)
				}
				return nil
			})
		}
		err := writers.Wait()
		return slices.Concat(times...), err
	}
	// Warm up first, or connecting and preparing statements would dominate the p99 of a short drain.
	times, err := write(ctx, func(sent int) bool { return sent < 10 })
	if err != nil {
		return nil, err
	}
	b := newBroker(t.messages)
	took, err := t.relay(ctx, b, func(ctx context.Context) (err error) {
		times, err = write(ctx, func(int) bool { return b.missing() > 0 })
		return err
	})
	if err != nil {
		return nil, err
	}
	s := took.Seconds()
	return []float64{quantile(times, 0.99), quantile(times, 0.5), float64(len(times)) / s, float64(t.messages) / s}, nil
}

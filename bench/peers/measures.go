package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/relay"
)

// source makes the messages of all measures.
var source = trial.NewSource(outbox.Message{Topic: "t", Key: "k", Type: "x"}, 1, 200)

// event is the payload of message N, with key K.
type event struct {
	K       int    `json:"k"`
	N       int    `json:"n"`
	Padding string `json:"p"`
}

var measures = []measure[*relayTrial]{
	{name: "drain", run: (*relayTrial).drain, columns: []string{"messages/s", "duplicates", "out of order"}},
	{name: "life", run: (*relayTrial).life, columns: []string{"messages/s", "write, µs", "drain, µs", "purge, µs"}},
	{name: "order", run: (*relayTrial).drain, columns: []string{"messages/s", "duplicates", "out of order"}},
	{name: "latency", run: (*relayTrial).latency, columns: []string{"p99, ms", "median, ms", "sent/s", "lost"}},
	{name: "writers", run: (*relayTrial).writers, columns: []string{"p99, ms", "median, ms", "commits/s", "drained/s"}},
	{
		name: "steady", run: (*relayTrial).steady, columns: []string{"own CPU, µs", "server CPU, µs", "commits", "log bytes", "median, ms", "p99, ms", "sent/s"},
		ratios: 6, base: "loop-update",
	},
	{name: "random", run: (*relayTrial).random, columns: []string{"p99, ms", "median, ms", "CPU, µs", "own, µs", "server, µs", "sent/s"}},
}

// runRelays prints a table for each of the relays' measures that the session names.
func runRelays(ctx context.Context, s *session) error {
	field, err := choose(contenders(s.engine), s.only)
	if err != nil {
		return fmt.Errorf("contenders on this engine: %w", err)
	}
	chosen, err := choose(measures, s.which)
	if err != nil {
		return err
	}
	for _, m := range chosen {
		if err := compete(ctx, s, m, field, tryRelay); err != nil {
			return err
		}
	}
	return nil
}

// A relayTrial is one round of one contender.
type relayTrial struct {
	trial.Trial
	workload
	db *database
}

// tryRelay runs a measure on new tables, after a smaller drain has warmed up the connections.
func tryRelay(ctx context.Context, db *database, w workload, m measure[*relayTrial], open opener) ([]float64, error) {
	t := &relayTrial{trial.Trial{Source: source, Base: db.base, Admin: db.own, Sessions: poolSize, Note: note}, w, db}
	if ownCPUTime() > 0 {
		t.OwnCPU = ownCPUTime
	}
	producer, err := open(ctx, db, w.tuning)
	if err != nil {
		return nil, err
	}
	if err := producer.create(ctx); err != nil {
		return nil, err
	}
	t.Producer, t.Relays = producer, make([]trial.Contender, 1)
	if m.name == "order" {
		t.Relays = make([]trial.Contender, 2)
	}
	o, isOurs := producer.(ours)
	if isOurs && o.instances > 0 {
		t.Relays = make([]trial.Contender, o.instances)
	}
	for i := range t.Relays {
		if t.Relays[i], err = open(ctx, db, w.tuning); err != nil {
			return nil, err
		}
	}
	if isOurs && !o.apart {
		t.Wake = t.wakeAny
	}
	if byRate(m.name) || m.name == "awaited" { // these warm up with their own traffic, since a drain leads to other query plans
		return m.run(t, ctx)
	}
	warm := min(w.messages*2/5, 20_000)
	if err := t.fill(ctx, warm); err != nil {
		return nil, err
	}
	if _, err := t.Drain(ctx, trial.NewBroker(warm), warm); err != nil {
		return nil, err
	}
	return m.run(t, ctx)
}

// wakeAny wakes one of our relays, like the instance of a service that happened to get the request.
func (t *relayTrial) wakeAny(keys ...string) {
	if o, ok := t.Relays[rand.IntN(len(t.Relays))].(ours); ok {
		o.Outbox.WakeKeys(keys...)
	}
}

// fill commits a backlog of n messages, in order.
func (t *relayTrial) fill(ctx context.Context, n int) error {
	if err := source.Fill(ctx, n, 1, t.Producer.Send); err != nil {
		return err
	}
	defer runtime.GC()
	return t.db.tidy(ctx)
}

func (t *relayTrial) drain(ctx context.Context) ([]float64, error) {
	if err := t.fill(ctx, t.messages); err != nil {
		return nil, err
	}
	b := trial.NewBroker(t.messages)
	took, err := t.Drain(ctx, b, t.messages)
	duplicates, overtaken := b.Faults()
	return []float64{trial.PerSecond(t.messages, took), float64(duplicates), float64(overtaken)}, err
}

// life times a backlog from its first write until its rows are deleted. Peers that keep their rows have no purge.
func (t *relayTrial) life(ctx context.Context) ([]float64, error) {
	if _, err := t.purge(ctx); err != nil { // the warm-up's rows
		return nil, err
	}
	began := time.Now()
	if err := source.Fill(ctx, t.messages, 1, t.Producer.Send); err != nil {
		return nil, err
	}
	wrote := time.Since(began)
	if err := t.db.tidy(ctx); err != nil {
		return nil, err
	}
	drained, err := t.Drain(ctx, trial.NewBroker(t.messages), t.messages)
	if err != nil {
		return nil, err
	}
	purged, err := t.purge(ctx)
	each := func(d time.Duration) float64 { return d.Seconds() * 1e6 / float64(t.messages) }
	return []float64{trial.PerSecond(t.messages, wrote+drained+purged), each(wrote), each(drained), each(purged)}, err
}

// purge times the deletion of the messages that our relay has kept.
func (t *relayTrial) purge(ctx context.Context) (time.Duration, error) {
	o, ok := t.Producer.(ours)
	if !ok || o.retention == relay.NoRetention {
		return 0, nil
	}
	began := time.Now()
	n, err := o.Outbox.Purge(ctx, 0, 0)
	if err == nil && n == 0 {
		err = errors.New("the purge found no message")
	}
	return time.Since(began), err
}

// checkOrder fails if a message first arrived after a newer one of its key.
func checkOrder(b *trial.Broker) error {
	if _, n := b.Faults(); n > 0 {
		return fmt.Errorf("%d messages are out of order", n)
	}
	return nil
}

func (t *relayTrial) latency(ctx context.Context) ([]float64, error) {
	if o, ok := t.Relays[0].(ours); !ok || !o.apart && len(t.Relays) == 1 { // one instance sends and relays, as within a service
		t.Producer, t.Wake = t.Relays[0], nil
	}
	got, err := t.Latency(ctx, t.rate, t.duration)
	if errors.Is(err, trial.ErrStalled) && got.Lost > 0 {
		err = nil // the table shows the loss
	}
	return []float64{got.P99, got.Median, got.Rate, float64(got.Lost)}, err
}

func (t *relayTrial) writers(ctx context.Context) ([]float64, error) {
	if err := t.fill(ctx, t.messages); err != nil {
		return nil, err
	}
	var took time.Duration
	b := trial.NewBroker(t.messages)
	ms, err := t.Writers(ctx, t.messages, func(ctx context.Context) (err error) {
		took, err = t.Drain(ctx, b, t.messages)
		return err
	})
	return []float64{trial.Percentile(ms, 99), trial.Percentile(ms, 50), trial.PerSecond(len(ms), took), trial.PerSecond(t.messages, took)}, err
}

func (t *relayTrial) steady(ctx context.Context) ([]float64, error) {
	costs, got, err := t.Steady(ctx, t.rate, t.duration)
	return []float64{costs.OwnCPU, costs.CPU, costs.Commits, costs.LogBytes, got.Median, got.P99, got.Rate}, err
}

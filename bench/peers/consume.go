package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/pprof"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// A consumerTrial is one round of one consumer, with its own schema and stream.
type consumerTrial struct {
	workload
	db      *database
	stream  *stream
	effects *effects
	ours    *consumer.Consumer
	consume consumeFunc
}

// A consumeFunc applies the stream's messages until ctx ends. It tells b about each commit.
type consumeFunc func(ctx context.Context, t *consumerTrial, b *trial.Broker) error

var consumers = []contender[consumeFunc]{
	{name: "ours", open: consumeOurs(handle)},
	{name: "loop", open: consumeLoop(1)},
	{name: "watermill", open: consumeWatermill(1)},
	{name: "loop-partitions", open: consumeLoop(partitions)},
	{name: "watermill-partitions", open: consumeWatermill(partitions)},
	{name: "loop-workers", open: consumeWorkers},
}

// variants are the further setups of our consumer, by engine.
var variants = map[*engine][]contender[consumeFunc]{}

// A scene is what -workloads chooses: the handlers' work, and the way to the database.
type scene struct {
	name       string
	sharedRows bool // each message also updates one of the products
	distant    bool // the consumer reaches the database through the delaying proxy
}

func (s scene) String() string { return s.name }

var scenes = []scene{{name: "own-rows"}, {name: "shared-rows", sharedRows: true}, {name: "distant", distant: true}}

var consumerMeasures = []measure[*consumerTrial]{
	{
		name: "drain", run: (*consumerTrial).drain, ratios: 4, base: "loop-workers",
		columns: []string{"messages/s", "CPU, µs", "consumer, µs", "database, µs", "first commit, ms", "round trip, ms", "inbox, bytes"},
	},
	{name: "latency", run: (*consumerTrial).latency, columns: []string{"median, ms", "p99, ms", "sent/s"}},
	{name: "memory", run: (*consumerTrial).memory, columns: []string{"peak, MB", "live heap, MB", "handled"}},
}

// runConsumers prints a table for each of the consumers' measures that the session names.
func runConsumers(ctx context.Context, s *session, natsURL string) error {
	field, err := choose(slices.Concat(consumers[:1], variants[s.engine], consumers[1:]), s.only)
	if err != nil {
		return fmt.Errorf("consumers on this engine: %w", err)
	}
	chosen, err := choose(consumerMeasures, cmp.Or(s.which, "drain,latency"))
	if err != nil {
		return err
	}
	server := natsServer(natsURL)
	for _, m := range chosen {
		if m.name == "memory" {
			err = compete(ctx, s, m, backlogs(s.messages), server.tryBacklog)
		} else {
			err = compete(ctx, s, m, field, server.try)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// natsServer is a server's URL.
type natsServer string

func (url natsServer) try(ctx context.Context, db *database, w workload, m measure[*consumerTrial], consume consumeFunc) (_ []float64, err error) {
	t := &consumerTrial{workload: w, db: db, consume: consume}
	if t.effects, err = createEffects(ctx, t.db, w); err != nil {
		return nil, err
	}
	if w.scene.distant {
		if err := db.moveAway(ctx); err != nil {
			return nil, err
		}
	}
	if t.stream, err = createStream(ctx, string(url)); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.stream.remove(context.WithoutCancel(ctx))) }()
	if t.ours, err = openOurs(ctx, t); err != nil { // so that no measure includes the migration
		return nil, err
	}
	return m.run(t, ctx)
}

// during runs the consumer until f returns. Then it checks the effects: those that b expects must all be there.
func (t *consumerTrial) during(ctx context.Context, b *trial.Broker, f func(context.Context) error) error {
	group, both := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(both)
	pprof.Do(running, pprof.Labels("side", "consumer"), func(running context.Context) {
		group.Go(func() error {
			if err := t.consume(running, t, b); running.Err() == nil {
				return cmp.Or(err, errors.New("the consumer has ended"))
			}
			return nil
		})
	})
	group.Go(func() error {
		defer stop()
		return f(both)
	})
	if err := group.Wait(); err != nil {
		return err
	}
	return t.effects.check(ctx, b.Len())
}

// drain times a backlog from the start of the consumer to its last commit.
func (t *consumerTrial) drain(ctx context.Context) ([]float64, error) {
	if err := source.Fill(ctx, t.messages, 1, t.stream.publish); err != nil {
		return nil, err
	}
	trip, err := t.db.roundTrip(ctx)
	if err != nil {
		return nil, err
	}
	runtime.GC()
	var took time.Duration
	var own, server float64
	b := trial.NewBroker(t.messages)
	meter := startCPUMeter(ctx, t.db)
	began := time.Now()
	err = t.during(ctx, b, func(ctx context.Context) error {
		err := b.Await(ctx, b.Len())
		took = time.Since(began)
		own, server = meter.microseconds()
		return err
	})
	if err != nil {
		return nil, err
	}
	size, err := t.effects.inboxBytes(ctx)
	n := float64(t.messages)
	first := (took - b.Span()).Seconds() * 1e3
	return []float64{trial.PerSecond(t.messages, took), (own + server) / n, own / n, server / n, first, trip, size / n}, err
}

// latency publishes at a steady rate, and times each message from the start of its publish to its commit.
func (t *consumerTrial) latency(ctx context.Context) ([]float64, error) {
	p := &trial.Pace{Source: source, Rate: t.rate, Senders: 1}
	counted := p.Count(t.duration)
	lead := 1 + counted/4 // these messages only warm the consumer up
	b := trial.NewBroker(lead + counted)
	p.Send = func(ctx context.Context, n int, m outbox.Message) error {
		b.Sent(n)
		return t.stream.publish(ctx, m)
	}
	var rate float64
	err := t.during(ctx, b, func(ctx context.Context) (err error) {
		if _, _, err := p.Run(ctx, 1); err != nil {
			return err
		}
		if err := b.Await(ctx, 1); err != nil { // the consumer has started
			return err
		}
		if _, rate, err = p.Run(ctx, b.Len()-1); err != nil {
			return err
		}
		return b.Await(ctx, b.Len())
	})
	median, p99 := b.Latency(lead)
	return []float64{median, p99, rate}, err
}

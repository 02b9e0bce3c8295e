package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/relay"
)

// A consumerTrial is one round of one consumer, with its own schema and stream.
type consumerTrial struct {
	workload
	db      *database
	stream  stream
	effects *effects
	ours    *consumer.Consumer // has created the tables, and never runs
	tally   tally              // for the measure statements
	consume consumeFunc
}

// A consumeFunc applies the stream's messages until ctx ends. It tells b about each commit.
type consumeFunc func(ctx context.Context, t *consumerTrial, b *trial.Broker) error

var consumers = []contender[consumeFunc]{
	{name: "ours", open: consumeOurs(handle)},
	{name: "ours-no-retention", open: consumeOursWith(relay.Config{Retention: relay.NoRetention}, handle)},
	{name: "loop-workers", open: consumeWorkers},
}

// durables are the consumers that need NATS.
var durables = []contender[consumeFunc]{
	{name: "loop", open: consumeLoop(1)},
	{name: "watermill", open: consumeWatermill(1)},
	{name: "loop-partitions", open: consumeLoop(partitions)},
	{name: "watermill-partitions", open: consumeWatermill(partitions)},
}

// runConsumers prints a table for each of the consumers' measures that the session names.
// Without natsURL, it starts Kafka.
func runConsumers(ctx context.Context, s *session, natsURL string) (err error) {
	field := slices.Concat(consumers[:1], variants[s.engine], consumers[1:])
	if natsURL != "" {
		field = append(field, durables...)
	}
	field, err = choose(field, s.only)
	if err != nil {
		return fmt.Errorf("consumers on this engine and broker: %w", err)
	}
	usual := "drain,steady,statements,latency"
	if s.engine == sqliteEngine {
		usual = "drain,steady,latency"
		if strings.Contains(s.which, "statements") || slices.ContainsFunc(s.scenes, func(s scene) bool { return s.distant }) {
			return errors.New("the measure statements and the workload distant need a database server: give -dsn postgres://… or mysql://…")
		}
	}
	chosen, err := choose(consumerMeasures, cmp.Or(s.which, usual))
	if err != nil {
		return err
	}
	create := streamMaker(func(ctx context.Context) (stream, error) { return createNATSStream(ctx, natsURL) })
	if natsURL == "" {
		kafka := new(site)
		defer func() { err = errors.Join(err, kafka.close()) }()
		if err := kafka.startBroker(ctx); err != nil {
			return err
		}
		create = kafka.createStream
		w := workload{scene: scenes[0], messages: min(s.messages, 10_000)}
		if err := warmUp(ctx, s, w, consumerMeasures[0], field, create.try); err != nil {
			return err
		}
	}
	for _, m := range chosen {
		if m.name == "memory" {
			err = compete(ctx, s, m, backlogs(s.messages), create.tryBacklog)
		} else {
			err = compete(ctx, s, m, field, create.try)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A streamMaker creates a stream on the session's broker.
type streamMaker func(context.Context) (stream, error)

func (create streamMaker) try(ctx context.Context, db *database, w workload, m measure[*consumerTrial], consume consumeFunc) (_ []float64, err error) {
	if db.engine == sqliteEngine {
		w.scene.instances = 1 // a second one would only compete for the file's lock
	}
	t := &consumerTrial{workload: w, db: db, consume: consume}
	if t.effects, err = createEffects(ctx, t.db, w); err != nil {
		return nil, err
	}
	if w.scene.distant {
		if err := db.moveAway(ctx); err != nil {
			return nil, err
		}
	}
	if m.name == "statements" {
		if t.tally, err = t.effects.startTally(ctx, db); err != nil {
			return nil, err
		}
	}
	if t.stream, err = create(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.stream.remove(context.WithoutCancel(ctx))) }()
	if t.ours, err = openOurs(ctx, t, relay.Config{}); err != nil { // so that no measure includes the migration
		return nil, err
	}
	return m.run(t, ctx)
}

// during runs the consumer until f returns. Then it checks the effects: those that b expects must all be there.
func (t *consumerTrial) during(ctx context.Context, b *trial.Broker, f func(context.Context) error) error {
	if err := t.run(ctx, b, f); err != nil {
		return err
	}
	return t.effects.check(ctx, b.Len())
}

// run runs the consumer until f returns.
func (t *consumerTrial) run(ctx context.Context, b *trial.Broker, f func(context.Context) error) error {
	return beside(ctx, "consumer", func(ctx context.Context) error { return t.consume(ctx, t, b) }, f)
}

// beside runs a task until f returns. side names the task in errors and profiles.
func beside(ctx context.Context, side string, task, f func(context.Context) error) error {
	group, both := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(both)
	pprof.Do(running, pprof.Labels("side", side), func(running context.Context) {
		group.Go(func() error {
			if err := task(running); running.Err() == nil {
				return cmp.Or(err, fmt.Errorf("the %s has ended", side))
			}
			return nil
		})
	})
	group.Go(func() error {
		defer stop()
		return f(both)
	})
	return group.Wait()
}

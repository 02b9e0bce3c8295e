package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/pprof"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/outbox-suite/outbox/consumer"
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
type consumeFunc func(ctx context.Context, t *consumerTrial, b *broker) error

type consumerContender struct {
	name    string
	consume consumeFunc
}

var consumers = []consumerContender{
	{"ours", consumeOurs},
	{"loop", consumeLoop(1)},
	{"watermill", consumeWatermill(1)},
	{"loop-partitions", consumeLoop(partitions)},
	{"watermill-partitions", consumeWatermill(partitions)},
	{"loop-workers", consumeWorkers},
}

// A consumerMeasure returns one figure per column.
type consumerMeasure struct {
	name    string
	run     func(*consumerTrial, context.Context) ([]float64, error)
	columns []string
}

var consumerMeasures = []consumerMeasure{
	{"drain", (*consumerTrial).drain, []string{"messages/s", "inbox, bytes"}},
	{"latency", (*consumerTrial).latency, []string{"median, ms", "p99, ms", "sent/s"}},
	{"memory", nil, []string{"peak, MB", "live heap, MB", "handled"}}, // see memoryCases
}

// An entry is a row of a table.
type entry struct {
	consumerContender
	run func(*consumerTrial, context.Context) ([]float64, error)
}

// runConsumers prints a table for each of the consumers' measures that which names.
func runConsumers(ctx context.Context, dsn, natsURL string, w workload, only, which string, rounds int, out io.Writer) error {
	field, err := choose(consumers, only, func(c consumerContender) string { return c.name })
	if err != nil {
		return fmt.Errorf("consumers: %w", err)
	}
	chosen, err := choose(consumerMeasures, cmp.Or(which, "drain,latency"), func(m consumerMeasure) string { return m.name })
	if err != nil {
		return err
	}
	for _, m := range chosen {
		var entries []entry
		for _, c := range field {
			entries = append(entries, entry{c, m.run})
		}
		if m.name == "memory" {
			entries = memoryCases(w.messages)
		}
		results, err := compete(entries, rounds, func(e entry) string { return e.name }, func(e entry) ([]float64, error) {
			return tryConsumer(ctx, dsn, natsURL, w, e)
		})
		if err != nil {
			return fmt.Errorf("%s of %w", m.name, err)
		}
		if _, err := fmt.Fprintln(out, table(measure{name: m.name, columns: m.columns}, results)); err != nil {
			return err
		}
	}
	return nil
}

func tryConsumer(ctx context.Context, dsn, natsURL string, w workload, e entry) (_ []float64, err error) {
	t := &consumerTrial{workload: w, db: &database{engine: postgresEngine}, consume: e.consume}
	defer func() { err = errors.Join(err, t.db.close()) }()
	if err := t.db.create(ctx, dsn); err != nil {
		return nil, err
	}
	if t.effects, err = createEffects(ctx, t.db, w.fail); err != nil {
		return nil, err
	}
	if t.stream, err = createStream(ctx, natsURL); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.stream.remove(context.WithoutCancel(ctx))) }()
	if t.ours, err = openOurs(ctx, t); err != nil { // so that no measure includes the migration
		return nil, err
	}
	return e.run(t, ctx)
}

// during runs the consumer until f returns. Then it checks the effects: those that b expects must all be there.
func (t *consumerTrial) during(ctx context.Context, b *broker, f func(context.Context) error) error {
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
	return t.effects.check(ctx, len(b.arrived))
}

// fillStream publishes a backlog.
func (t *consumerTrial) fillStream(ctx context.Context, n int) error {
	return inBatches(n, func(events ...event) error { return t.stream.publish(ctx, events...) })
}

// drain times a backlog from the start of the consumer to its last commit.
func (t *consumerTrial) drain(ctx context.Context) ([]float64, error) {
	if err := t.fillStream(ctx, t.messages); err != nil {
		return nil, err
	}
	var took time.Duration
	b := newBroker(t.messages)
	err := t.during(ctx, b, func(ctx context.Context) error {
		defer func() { took = time.Since(b.began) }()
		return await(ctx, b)
	})
	if err != nil {
		return nil, err
	}
	size, err := t.effects.inboxBytes(ctx)
	return []float64{float64(t.messages) / took.Seconds(), size / float64(t.messages)}, err
}

// latency publishes at a steady rate, and times each message from the start of its publish to its commit.
func (t *consumerTrial) latency(ctx context.Context) ([]float64, error) {
	counted := max(1, int(t.duration.Seconds()*float64(t.rate)))
	n := 1 + counted/4 + counted // the first messages only warm the consumer up
	b, sent := newBroker(n), make([]time.Duration, n)
	if err := t.during(ctx, b, func(ctx context.Context) error {
		if err := t.stream.publish(ctx, eventAt(0)); err != nil {
			return err
		}
		started, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		markedBeyond(started, b, 0)
		for i, began := 1, time.Now(); i < n; i++ {
			time.Sleep(time.Duration(i)*time.Second/time.Duration(t.rate) - time.Since(began))
			e := eventAt(i)
			sent[i] = time.Since(b.began)
			if err := t.stream.publish(ctx, e); err != nil {
				return err
			}
		}
		return await(ctx, b)
	}); err != nil {
		return nil, err
	}
	var waits []float64
	for i := n - counted; i < n; i++ {
		waits = append(waits, (b.arrived[i]-sent[i]).Seconds()*1e3)
	}
	return []float64{quantile(waits, 0.5), quantile(waits, 0.99), float64(n-2) / (sent[n-1] - sent[1]).Seconds()}, nil
}

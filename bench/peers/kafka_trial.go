package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// A kafkaTrial is one round of one pipeline, with its own schema and topic.
type kafkaTrial struct {
	workload
	*site
	db       *database
	postgres int // the id of the server's first process
	topic    *topic
	pipeline pipeline
}

func (s *site) try(ctx context.Context, db *database, w workload, m measure[*kafkaTrial], open pipelineOpener) (_ []float64, err error) {
	t := &kafkaTrial{workload: w, site: s, db: db}
	if t.postgres, err = serverProcess(ctx, db); err != nil {
		return nil, err
	}
	if t.topic, err = createTopic(ctx, s.address, t.db.schema); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.topic.remove(context.WithoutCancel(ctx))) }()
	t.topic.client.AddConsumeTopics(t.topic.name)
	if t.pipeline, err = open(ctx, t); err != nil {
		return nil, err
	}
	return m.run(t, ctx)
}

// during starts the pipeline and calls f, while a consumer passes the topic's records to b.
// The context of f ends with the pipeline's process.
func (t *kafkaTrial) during(ctx context.Context, b *trial.Broker, f func(ctx context.Context, relay *process) error) (err error) {
	defer t.topic.read(ctx, b)()
	relay, err := t.pipeline.start(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.pipeline.stop(context.WithoutCancel(ctx))) }()
	running, cancel := relay.during(ctx)
	defer cancel(nil)
	if err = f(running, relay); errors.Is(err, trial.ErrStalled) {
		return relay.explain(err)
	}
	return err
}

// cpu returns the CPU time so far of the relay, the database and the broker.
func (t *kafkaTrial) cpu(relay *process) [3]time.Duration {
	return [3]time.Duration{cpuTime(relay.pid), cpuTime(t.postgres), cpuTime(t.broker.pid)}
}

// perMessage returns the microseconds that each of n messages took between two results of cpu.
func perMessage(before, after [3]time.Duration, n int) (each []float64) {
	for i := range before {
		each = append(each, (after[i]-before[i]).Seconds()*1e6/float64(n))
	}
	return each
}

// drain commits a backlog while the pipeline is stopped. It times the backlog from the first record to the last,
// which leaves out the pipeline's start.
func (t *kafkaTrial) drain(ctx context.Context) ([]float64, error) {
	// The first run gives Debezium a position in the log. Its message has a number that the second run ignores.
	if err := t.during(ctx, trial.NewBroker(0), func(ctx context.Context, _ *process) error { return t.probe(ctx, t.messages) }); err != nil {
		return nil, err
	}
	if err := source.Fill(ctx, t.messages, 1, t.pipeline.Send); err != nil {
		return nil, err
	}
	if err := t.db.tidy(ctx); err != nil {
		return nil, err
	}
	var cpu []float64
	var peak float64
	b := trial.NewBroker(t.messages)
	if err := t.during(ctx, b, func(ctx context.Context, relay *process) error {
		before := t.cpu(relay)
		err := b.Await(ctx, b.Len())
		cpu, peak = perMessage(before, t.cpu(relay), t.messages), peakMemory(relay.pid)/1e6
		return err
	}); err != nil {
		return nil, err
	}
	// One writer committed the backlog, so each key has an order.
	if err := checkOrder(b); err != nil {
		return nil, err
	}
	return append([]float64{trial.PerSecond(t.messages, b.Span()), cpu[0] + cpu[1], peak}, cpu...), nil
}

// probe commits message n, and waits until the topic has a record.
func (t *kafkaTrial) probe(ctx context.Context, n int) error {
	if err := t.pipeline.Send(ctx, source.Message(n)); err != nil {
		return err
	}
	select {
	case <-t.topic.used:
		return nil
	case <-time.After(trial.Patience):
		return fmt.Errorf("the first message is missing: %w", trial.ErrStalled)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// steady commits one message per transaction at a steady rate, and times each from its commit to the consumer.
func (t *kafkaTrial) steady(ctx context.Context) ([]float64, error) {
	p := &trial.Pace{Source: source, Rate: t.rate}
	counted := p.Count(t.duration)
	lead := counted/2 + 1 // these messages only warm the pipeline up
	b := trial.NewBroker(lead + counted)
	p.Send = func(ctx context.Context, n int, m outbox.Message) error {
		err := t.pipeline.Send(ctx, m)
		b.Sent(n)
		return err
	}
	var cpu []float64
	var rate float64
	if err := t.during(ctx, b, func(ctx context.Context, relay *process) (err error) {
		if err := t.probe(ctx, lead+counted); err != nil {
			return err
		}
		if _, _, err := p.Run(ctx, lead); err != nil {
			return err
		}
		before := t.cpu(relay)
		if _, rate, err = p.Run(ctx, counted); err != nil {
			return err
		}
		cpu = perMessage(before, t.cpu(relay), counted)
		return b.Await(ctx, b.Len())
	}); err != nil {
		return nil, err
	}
	median, p99 := b.Latency(lead)
	return slices.Concat([]float64{median, p99, cpu[0] + cpu[1]}, cpu, []float64{rate}), nil
}

package main

import (
	"context"
	"log"
	"syscall"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

const (
	// allowance is how much longer than its pipeline's usual p99 a message may take and still count as normal.
	allowance = 500 * time.Millisecond
	// recoveryLimit is how long the producers go on after the broker's restart, if latency stays high.
	recoveryLimit = 3 * time.Minute
)

// A recovery holds the times of an outage, by the clock of a [trial.Broker].
type recovery struct {
	stop, back    time.Duration // when Kafka was told to stop, and when it served again
	first, normal time.Duration // when it stored its next record, and when latency was normal
	usual         time.Duration // the p99 of the latency before the outage
}

var outageColumns = []string{"normal, s", "first record, s", "down, s", "sent/s, down", "sent/s, after", "usual p99, ms", "duplicates"}

// figures returns the values of outageColumns.
func (r recovery) figures(h history, duplicates int) []float64 {
	return []float64{
		(r.normal - r.back).Seconds(),
		max(0, r.first-r.back).Seconds(), // a pipeline may notice the return before we do
		(r.back - r.stop).Seconds(),
		h.rate(r.stop, r.back),
		h.rate(r.back, r.normal),
		r.usual.Seconds() * 1e3,
		float64(duplicates),
	}
}

// outage stops Kafka under steady traffic, and times the pipeline's recovery.
func (t *kafkaTrial) outage(ctx context.Context) ([]float64, error) {
	if err := t.topic.useBrokerTime(ctx); err != nil {
		return nil, err
	}
	longest := 3*t.duration + t.downtime + recoveryLimit
	b := trial.NewBroker(int(longest.Seconds()) * t.outageRate)
	load := &traffic{rate: t.outageRate, send: t.pipeline.Send, broker: b}
	var r recovery
	err := t.during(ctx, b, func(ctx context.Context, _ *process) error {
		if err := t.probe(ctx, b.Len()); err != nil {
			return err
		}
		err := trial.Together(ctx, 2, func(ctx context.Context, i int) (err error) {
			if i == 0 {
				return load.run(ctx)
			}
			defer load.stop()
			r, err = t.watchOutage(ctx, load)
			return err
		})
		if err != nil {
			return err
		}
		return b.Await(ctx, int(load.committed.Load()))
	})
	if err != nil {
		return nil, err
	}
	duplicates, _ := b.Faults()
	return r.figures(load.history(), duplicates), checkOrder(b)
}

// watchOutage learns the usual latency, interrupts Kafka, and waits until the latency is normal again.
func (t *kafkaTrial) watchOutage(ctx context.Context, load *traffic) (r recovery, err error) {
	clock := load.broker.Clock
	backoff.Sleep(ctx, 2*t.duration) // the first half only warms the pipeline up
	r.stop = clock(time.Now())
	r.usual = load.history().p99(r.stop-t.duration, r.stop)

	restarted, err := t.interruptBroker(ctx)
	if err != nil {
		return r, err
	}
	r.back = clock(time.Now())

	for normal := false; !normal; {
		backoff.Sleep(ctx, time.Second)
		if ctx.Err() != nil {
			return r, context.Cause(ctx)
		}
		r.normal, normal = load.history().normalAt(r.back, r.usual+allowance, t.duration)
		if !normal && load.stopped.Load() {
			log.Printf("peers: a pipeline has not recovered: its %.0f s until normal latency are only a lower bound", (r.normal - r.back).Seconds())
			break
		}
	}
	first, err := t.topic.firstRecordAfter(ctx, restarted)
	r.first = clock(first)
	return r, err
}

// interruptBroker stops Kafka, starts it again after the downtime, and waits until it serves the topic.
func (t *kafkaTrial) interruptBroker(ctx context.Context) (restarted time.Time, err error) {
	t.broker.Stop(syscall.SIGTERM)
	backoff.Sleep(ctx, t.downtime)
	_ = t.broker.WaitFor(time.Minute) // a JVM's exit status reports the signal
	restarted = time.Now()
	if err := t.launchBroker(); err != nil {
		return restarted, err
	}
	// The clean-up needs the broker, even after Ctrl-C.
	return restarted, t.broker.until(context.WithoutCancel(ctx), t.topic.checkServed)
}

package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

const (
	trafficProducers = 4
	trafficInterval  = 10 * time.Millisecond
	trafficBurst     = 500 // the most messages in one turn of producers that have fallen behind
)

// traffic commits messages at a steady rate. Unlike [trial.Pace], it commits each key's messages in order,
// and several in a transaction, so that a high rate leaves the machine time for the pipeline.
type traffic struct {
	rate      int
	send      trial.Sender
	broker    *trial.Broker
	committed atomic.Int64 // all messages below this number are committed
	stopped   atomic.Bool
}

// run commits messages until stop is called, or until the broker can follow no more.
func (t *traffic) run(ctx context.Context) error {
	defer t.stop()
	began := time.Now()
	ticks := time.Tick(trafficInterval)
	for next := 0; next < t.broker.Len() && !t.stopped.Load(); {
		<-ticks
		due := int(time.Since(began).Seconds() * float64(t.rate))
		end := min(due, next+trafficBurst, t.broker.Len())
		if err := t.commit(ctx, source.Messages(next, end-next)); err != nil {
			return err
		}
		next = end
		t.committed.Store(int64(next))
	}
	return nil
}

func (t *traffic) stop() { t.stopped.Store(true) }

// commit divides messages among the producers by key, and waits for their transactions.
func (t *traffic) commit(ctx context.Context, messages []outbox.Message) error {
	var shares [trafficProducers][]outbox.Message
	for _, m := range messages {
		key, _ := trial.Numbers(m.Payload)
		i := key % trafficProducers
		shares[i] = append(shares[i], m)
	}
	return trial.Together(ctx, trafficProducers, func(ctx context.Context, i int) error {
		if len(shares[i]) == 0 {
			return nil
		}
		err := t.send(ctx, shares[i]...)
		for _, m := range shares[i] {
			_, n := trial.Numbers(m.Payload)
			t.broker.Sent(n)
		}
		return err
	})
}

// history returns what has become of the messages so far.
func (t *traffic) history() history {
	sent, arrived := t.broker.Times(int(t.committed.Load()))
	return history{sent, arrived, t.broker.Clock(time.Now())}
}

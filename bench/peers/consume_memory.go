package main

import (
	"context"
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// A backlog is a number of messages that wait in the broker, or in our consumer's table.
type backlog struct {
	size  int
	place string
}

// backlogs returns n messages and a hundredth of them, in each place.
func backlogs(n int) (all []contender[backlog]) {
	for _, place := range []string{"broker", "table"} {
		for _, size := range []int{max(1, n/100), n} {
			all = append(all, contender[backlog]{name: fmt.Sprintf("%d in %s", size, place), open: backlog{size, place}})
		}
	}
	return all
}

// tryBacklog measures our consumer with a backlog.
func (create streamMaker) tryBacklog(ctx context.Context, db *database, w workload, m measure[*consumerTrial], b backlog) ([]float64, error) {
	w.scene.instances = 1 // the figures are those of the whole process
	run := m.run
	m.run = func(t *consumerTrial, ctx context.Context) ([]float64, error) {
		send := t.publish
		if b.place == "table" {
			send = t.store
		}
		if err := t.scene.fill(ctx, b.size, send); err != nil {
			return nil, err
		}
		return run(t, ctx)
	}
	return create.try(ctx, db, w, m, consumeOurs(handle))
}

// store commits messages to our consumer's outbox.
func (t *consumerTrial) store(ctx context.Context, messages ...outbox.Message) error {
	for i, m := range messages {
		messages[i] = t.stream.address(m)
	}
	return trial.Ours{Outbox: t.ours.Outbox(), InTx: true}.Send(ctx, messages...)
}

// memory runs the consumer for the trial's duration. It returns the peaks of all memory that Go
// holds and of the live heap.
func (t *consumerTrial) memory(ctx context.Context) ([]float64, error) {
	debug.FreeOSMemory()
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/live:bytes"}}
	var held, live uint64
	b := trial.NewBroker(0) // a list of the expected messages would count as the consumer's memory
	err := t.during(ctx, b, func(ctx context.Context) error {
		for began := time.Now(); ctx.Err() == nil && time.Since(began) < t.duration; time.Sleep(5 * time.Millisecond) {
			metrics.Read(samples)
			held, live = max(held, samples[0].Value.Uint64()-samples[1].Value.Uint64()), max(live, samples[2].Value.Uint64())
		}
		return ctx.Err()
	})
	return []float64{float64(held) / 1e6, float64(live) / 1e6, float64(b.Done())}, err
}

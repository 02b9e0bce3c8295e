package main

import (
	"context"
	"database/sql"
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/outbox-suite/outbox"
)

// memoryCases returns our consumer with a backlog of n messages and with a hundredth of it, in the
// broker and in its own table.
func memoryCases(n int) (entries []entry) {
	for _, place := range []string{"broker", "table"} {
		for _, size := range []int{max(1, n/100), n} {
			entries = append(entries, entry{
				consumerContender{fmt.Sprintf("%d in %s", size, place), consumeOurs},
				func(t *consumerTrial, ctx context.Context) ([]float64, error) {
					fill := t.fillTable
					if place == "broker" {
						fill = t.fillStream
					}
					if err := fill(ctx, size); err != nil {
						return nil, err
					}
					return t.memory(ctx)
				},
			})
		}
	}
	return entries
}

// fillTable stores a backlog in our consumer's outbox.
func (t *consumerTrial) fillTable(ctx context.Context, n int) error {
	o := t.ours.Outbox()
	return inBatches(n, func(events ...event) error {
		messages := make([]outbox.Message, len(events))
		for i, e := range events {
			messages[i] = t.stream.message(e)
		}
		return o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := o.Enqueue(ctx, tx, messages...)
			return err
		})
	})
}

// memory runs the consumer for the trial's duration. It returns the peaks of all memory that Go
// holds and of the live heap.
func (t *consumerTrial) memory(ctx context.Context) ([]float64, error) {
	debug.FreeOSMemory()
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/live:bytes"}}
	var held, live uint64
	b := newBroker(0) // a list of the expected messages would count as the consumer's memory
	err := t.during(ctx, b, func(ctx context.Context) error {
		for ; ctx.Err() == nil && time.Since(b.began) < t.duration; time.Sleep(5 * time.Millisecond) {
			metrics.Read(samples)
			held, live = max(held, samples[0].Value.Uint64()-samples[1].Value.Uint64()), max(live, samples[2].Value.Uint64())
		}
		return ctx.Err()
	})
	return []float64{float64(held) / 1e6, float64(live) / 1e6, float64(b.marked.Load())}, err
}

package main

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestTrafficKeepsRateAndOrderWithSlowCommits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := trial.NewBroker(20_000)
		load := &traffic{rate: 5000, broker: b, send: func(_ context.Context, messages ...outbox.Message) error {
			time.Sleep(rand.N(3 * trafficInterval))
			for _, m := range messages {
				b.Publish(m.Payload)
			}
			b.Mark(len(messages))
			return nil
		}}
		if err := load.run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := checkOrder(b); err != nil || b.Done() != b.Len() {
			t.Errorf("%d messages arrived (%v), want %d in order", b.Done(), err, b.Len())
		}
		h := load.history()
		if rate := h.rate(0, h.now+1); rate < 4900 || rate > 5000 {
			t.Errorf("got %v messages/s, want about 5000", rate)
		}
	})
}

func TestCheckOrderJudgesFirstDeliveries(t *testing.T) {
	b := trial.NewBroker(3)
	for _, n := range []int{0, 2, 0} {
		b.Record(0, n)
	}
	if err := checkOrder(b); err != nil {
		t.Errorf("a late duplicate gave %v, want no error", err)
	}
	b.Record(0, 1)
	if checkOrder(b) == nil {
		t.Error("a late first delivery gave no error")
	}
}

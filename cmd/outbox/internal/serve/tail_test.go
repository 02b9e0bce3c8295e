package serve

import (
	"context"
	"testing"

	"github.com/outbox-suite/outbox/postgres/tail"
)

func TestTailGauges(t *testing.T) {
	var g tailGauges
	for _, step := range []struct {
		event tail.Event
		want  [3]int64
	}{
		{tail.Streaming{Slot: "s"}, [3]int64{1, 0, 0}},
		{tail.Watched{Slot: "s", Behind: 7, Retained: 9}, [3]int64{1, 7, 9}},
		{tail.Unwatched{Err: context.Canceled}, [3]int64{1, 7, 9}},
		{tail.Lost{Err: context.Canceled}, [3]int64{0, 0, 0}},
		{tail.Streaming{Slot: "t"}, [3]int64{1, 0, 0}},
	} {
		g.observe(step.event)
		if got := [3]int64{g.streaming.Load(), g.behind.Load(), g.retained.Load()}; got != step.want {
			t.Errorf("after %T, the gauges streaming, behind and retained are %v, want %v", step.event, got, step.want)
		}
	}
}

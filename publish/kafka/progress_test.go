package kafka

import (
	"testing"
	"time"
)

func TestProgressWaitsForTheSlowestPartition(t *testing.T) {
	hot, cool := partitionOf{"orders", 0}, partitionOf{"orders", 1}
	var g progress
	for i, look := range []struct {
		next, ends offsets
		want       int64 // the look up to which all is read
	}{
		{offsets{hot: 0, cool: 0}, offsets{hot: 100, cool: 0}, 0},
		{offsets{hot: 50, cool: 500}, offsets{hot: 150, cool: 500}, 0}, // more were taken than had waited
		{offsets{hot: 100, cool: 600}, offsets{hot: 200, cool: 600}, 1},
		{offsets{hot: 110, cool: 600}, offsets{hot: 120, cool: 600}, 0}, // the log was cut back
		{offsets{hot: 120, cool: 600}, offsets{hot: 130, cool: 600}, 4},
		{offsets{hot: 130, cool: 600}, offsets{hot: 130, cool: 600}, 6},
	} {
		got := g.note(look.next, look.ends, time.Unix(int64(i+1), 0))
		if max(got.Unix(), 0) != look.want {
			t.Errorf("look %d: caught up to %v, want look %d", i+1, got, look.want)
		}
	}
	if !g.hasPassed(hot, 129) || g.hasPassed(hot, 130) {
		t.Errorf("reached %v, want offset 130", g.reached)
	}
}

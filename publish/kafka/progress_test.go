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

// The loss in a gap begins at CaughtUp, so a partition with a gap must not count as read.
func TestLagKnowsGaps(t *testing.T) {
	p := partitionOf{"orders", 0}
	for name, c := range map[string]struct {
		at  point
		lag int64
		gap bool
	}{
		"inside":                    {point{offset: 7}, 2, false},
		"trimmed":                   {point{offset: 4}, 4, true},
		"cut back":                  {point{offset: 10}, 4, true},
		"rewound into what is gone": {point{offset: 1, peak: 5}, 4, false},
	} {
		s := &survey{positions: map[partitionOf]stored{p: {point: c.at}}, commits: map[partitionOf]ack{p: {point: c.at}}}
		if lag, next := s.lag(offsets{p: 5}, offsets{p: 9}); lag != c.lag || (len(next) == 0) != c.gap {
			t.Errorf("%s: got the lag %d and the offsets %v, want %+v", name, lag, next, c)
		}
	}
}

package kafka

import (
	"sync"
	"time"
)

// progress finds out how far the consumer has caught up. The lag cannot show that, because one partition may stay behind
// while the others deliver new records. It outlasts a call of Receive.
type progress struct {
	mu sync.Mutex
	// goal has the partitions' ends at the time goalAt, and reached the last goal that every partition has passed.
	goal, reached offsets
	goalAt        time.Time
}

// note takes the next offsets to read, and the ends at a time. It returns a time up to which all records are read, or zero.
func (g *progress) note(next, ends offsets, at time.Time) (caughtUp time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.goal != nil && covers(next, g.goal) {
		g.reached, g.goal, caughtUp = g.goal, nil, g.goalAt
	}
	if covers(next, ends) {
		g.reached, caughtUp = ends, at
	}
	if g.goal == nil || !covers(ends, g.goal) { // a log that was cut back or deleted may never reach the goal
		g.goal, g.goalAt = ends, at
	}
	return caughtUp
}

// covers reports whether no partition's offset is below its goal.
func covers(have, goal offsets) bool {
	for p, end := range goal {
		if have[p] < end {
			return false
		}
	}
	return true
}

// hasPassed reports whether the consumer has once counted as caught up beyond an offset.
func (g *progress) hasPassed(p partitionOf, offset int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reached[p] > offset
}

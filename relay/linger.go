package relay

import (
	"slices"
	"time"
)

// settleEvery is the shortest gap between two small settles of a lane.
const settleEvery = 100 * time.Millisecond

// linger puts off a small settle that would closely follow the lane's last one, so that a
// trickle of messages shares a commit. It returns true if it hears of a new message
// meanwhile, and false when it is time to settle. See dialect.Candidate.Newest.
func (t *turn) linger() bool {
	left := time.Until(t.seat.settled.Add(settleEvery))
	if left <= 0 || !t.lingers.Load() || t.hasWorker() || t.ending || t.pending() ||
		!t.window.load.below(t.batch.part(8)) || !t.window.delivered() {
		return false
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	for !t.heard() {
		select {
		case <-t.seat.news:
		case <-timer.C:
			return false
		case <-t.stop.Done():
			return false
		}
	}
	t.ready = true
	return true
}

// delivered reports whether the window holds only accepted ready messages.
func (w *window) delivered() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !slices.ContainsFunc(w.items, func(it *item) bool { return !it.delivered() })
}

// delivered reports whether the item's key may go on before the item is settled.
func (it *item) delivered() bool { return it.outcome == accepted && !it.parked }

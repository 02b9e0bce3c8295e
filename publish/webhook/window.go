package webhook

import (
	"slices"
	"time"
)

const (
	defaultConcurrency = 4
	// minRound is the minimum number of answers between two changes of a window's size.
	minRound = 8
	// noise is the rise in latency that is ignored, because it is too small to show that a host is queueing requests.
	noise = 2 * time.Millisecond
)

// window is an adaptive limit on the concurrent requests to a host. It is resized after each round, a batch of
// answers. An overloaded host usually queues requests before it fails any, so rising latency stops the growth first.
type window struct {
	least, size int
	base        time.Duration // the median latency without load
	strained    bool          // the host has failed or slowed down before

	// The following fields describe the current round.
	took   []time.Duration
	failed int
	full   bool // whether a request had to wait for a slot
}

// record notes an answer, and resizes the window at the end of a round.
func (w *window) record(took time.Duration, failed bool) {
	if failed {
		w.failed++
	} else {
		w.took = append(w.took, took)
	}
	if n := len(w.took) + w.failed; n >= max(w.size, minRound) {
		w.size = max(w.least, w.next(n))
		w.took = w.took[:0]
		w.failed = 0
		w.full = false
	}
}

// next returns the size after a round of n answers.
func (w *window) next(n int) int {
	if w.failed > max(1, n/10) { // a few failures may be the fault of their messages
		w.strained = true
		return w.size / 2
	}
	slices.Sort(w.took)
	median := w.took[len(w.took)/2]
	if median < w.base || w.size == w.least { // at the minimum size, adopt a higher latency as the new base
		w.base = median
	}
	switch {
	case median > 2*w.base+noise:
		w.strained = true
		return w.size * 3 / 4
	case !w.full:
		return w.size
	case w.strained:
		return w.size + max(1, w.size/8)
	}
	return 2 * w.size
}

package relay

import (
	"slices"
	"sync"
)

// wakeUps holds the wake-ups that other goroutines leave for the driver.
type wakeUps struct {
	signal chan struct{}

	mu    sync.Mutex
	all   bool
	lanes []int
}

// Wake makes an idle relay poll at once. It never blocks.
func (r *Relay) Wake() { r.WakeLanes(nil) }

// WakeLanes is [Relay.Wake] for new messages in known lanes. The relay reads the lanes that it
// holds without a poll. It suits [outbox.Outbox.OnWakeLanes]; Run subscribes it to the relay's own outbox.
func (r *Relay) WakeLanes(lanes []int) {
	w := &r.wakeUps
	w.mu.Lock()
	unknown := len(lanes) == 0 || slices.Min(lanes) < 0 || slices.Max(lanes) >= len(r.lanes)
	tooMany := len(w.lanes) > 4*len(r.lanes)
	if unknown || tooMany {
		w.all = true
	} else {
		w.lanes = append(w.lanes, lanes...)
	}
	w.mu.Unlock()
	w.ring()
}

// ring makes the driver take a step.
func (w *wakeUps) ring() {
	select {
	case w.signal <- struct{}{}:
	default:
	}
}

// takeWakeUps handles the pending wake-ups.
func (d *driver) takeWakeUps() {
	w := &d.relay.wakeUps
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, lane := range w.lanes {
		if h := d.relay.lanes[lane].hold; h != nil && !h.closed() {
			h.reader.ready.signal()
			d.polls.soon() // the transaction may also have written to lanes that the wake-up does not name
		} else {
			w.all = true
		}
	}
	if w.all {
		d.polls.atOnce()
	}
	w.all = false
	w.lanes = w.lanes[:0]
}

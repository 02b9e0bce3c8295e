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
	n := &r.wakeUps
	n.mu.Lock()
	if len(lanes) == 0 || slices.Min(lanes) < 0 || slices.Max(lanes) >= len(r.lanes) || len(n.lanes) > 4*len(r.lanes) {
		n.all = true
	} else {
		n.lanes = append(n.lanes, lanes...)
	}
	n.mu.Unlock()
	n.ring()
}

// ring makes the driver take a step.
func (n *wakeUps) ring() {
	select {
	case n.signal <- struct{}{}:
	default:
	}
}

// takeWakeUps handles the pending wake-ups.
func (d *driver) takeWakeUps() {
	n := &d.relay.wakeUps
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, lane := range n.lanes {
		if h := d.relay.lanes[lane].hold; h != nil && !h.closed {
			h.ready.wanted = true
			d.pollSoon() // poll soon: the transaction may also have written to lanes that the wake-up does not name
		} else {
			n.all = true
		}
	}
	if n.all {
		d.pollNow()
	}
	n.all = false
	n.lanes = n.lanes[:0]
}

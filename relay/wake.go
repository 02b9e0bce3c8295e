package relay

import "slices"

// Wake makes an idle relay poll at once. It never blocks.
func (r *Relay) Wake() {
	r.wakes.Add(1)
	signal(r.woken)
}

// WakeLanes is [Relay.Wake] for new messages in known lanes. The relay reads the lanes that it
// holds without a poll. It suits [outbox.Outbox.OnWakeLanes]; Run subscribes it to the relay's own outbox.
func (r *Relay) WakeLanes(lanes []int) {
	if len(lanes) == 0 || slices.Min(lanes) < 0 || slices.Max(lanes) >= len(r.seats) {
		r.Wake()
		return
	}
	for _, lane := range lanes {
		r.seats[lane].named.Store(true)
		signal(r.seats[lane].news)
	}
	signal(r.named)
}

// takeNamed takes up to n kept lanes that wake-ups named. all is false if another named lane
// has no turn, and so needs a poll.
func (r *Relay) takeNamed(n int) (taken []lease, all bool) {
	all = true
	for lane := range r.seats {
		s := &r.seats[lane]
		if !s.named.Load() || r.lanes.missIfBusy(lane) { // its turn hears the news, or wakes the dispatcher when it ends
			continue
		}
		l, ok := lease{}, false
		if len(taken) < n && r.health.closed() && r.floors.checked(lane) {
			l, ok = r.lanes.takeKept(lane, r.cfg.Lease/2)
		}
		s.named.Store(false)
		if !ok {
			all = false
			continue
		}
		l.due, l.named = s.due.Load(), true
		taken = append(taken, l)
	}
	return taken, all
}

// heard reports whether a wake-up or a poll has shown a message that the turn has not read.
func (t *turn) heard() bool {
	newest := t.seat.newest.Load()
	news := t.seat.named.Swap(false) || newest > t.seen
	t.seen = max(t.seen, newest)
	return news
}

// signal sends on c, unless a signal is already pending.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

package relay

import (
	"context"
	"sync"
	"time"
)

const (
	// patience is how long a turn waits for its calls before it goes on without them.
	patience = 20 * time.Millisecond
	// patienceMost replaces it while the window is flowing.
	patienceMost = 250 * time.Millisecond
)

// turn is one stay in a lane. Its goroutine makes all the lane's reads and settles, one at
// a time, so a read never returns a row that is being settled.
type turn struct {
	*tenure
	reader
	window *window
	pins   *pins
	seat   *seat
	free   func()    // gives the worker back
	end    time.Time // of the worker's stay; zero without a worker

	published int
	ending    bool // nothing more is read
	shed      bool // the relay is overloaded, and gives the lane up
	failed    bool // the database refused an operation
	worked    bool // something was surfaced or read
}

// turn serves a lane, then keeps or releases it. It starts with a worker, and calls free
// whenever it gives one back early. It reports whether it ended with one.
func (r *Relay) turn(stop, work, publish context.Context, l lease, probe bool, free func()) (hasWorker bool) {
	publishing, cancel := context.WithCancelCause(publish)
	defer cancel(nil)
	held := &tenure{Relay: r, lease: l.Lease, stop: stop, publishing: publishing, work: work, cancel: cancel, probe: probe, until: l.until}
	t := &turn{
		tenure: held, reader: reader{scheduled: l.due, due: l.due, ready: true}, window: newWindow(held),
		pins: &r.pinned[l.Lane], seat: &r.seats[l.Lane], free: free, published: l.published,
	}
	t.worked = l.named // an earlier read may have taken its message, which is no reason to rest
	t.pins.expire()
	t.seat.due.Store(false)
	t.seat.state.Store(working)
	if probe {
		if t.due && r.health.seeksReady(l.Lane) {
			t.due, t.worked = false, true // an empty search is no reason to rest
		}
		defer r.health.endProbeTurn()
	}

	renewing, stopRenewing := context.WithCancel(work)
	var renewal sync.WaitGroup
	renewal.Go(func() { t.renew(renewing) })
	emptied := t.run() //nolint:contextcheck // its contexts are the turn's
	hasWorker = t.seat.state.Swap(aside) == working
	stopRenewing()
	renewal.Wait()
	switch {
	case t.failed:
		r.lanes.rest(l.Lane, r.cfg.PollMin, restMost)
	case t.shed:
		r.lanes.rest(l.Lane, r.cfg.keep(), r.cfg.keep()) // let another relay find it
	case !t.worked:
		// The poll saw work that cannot be done yet, such as a scheduled message that waits
		// for an open transaction.
		r.lanes.rest(l.Lane, r.cfg.PollMin, r.cfg.PollMax)
	default:
		r.lanes.rest(l.Lane, 0, 0)
	}
	if t.isLost() {
		r.lanes.end(l.Lane)
		return hasWorker
	}
	l.until, l.published, l.named = t.validUntil(), t.published, false
	lasts := time.Until(l.until) >= r.cfg.Lease/2+r.cfg.keep() // also after the settle
	if emptied && t.worked && lasts && !probe && !r.cfg.UntilEmpty && stop.Err() == nil {
		r.lanes.keep(l)
		return hasWorker
	}
	r.giveBack(work, []lease{l})
	return hasWorker
}

// run reads, waits and settles until the lane is empty, the turn is over, or something
// fails. With a quick broker, each pass publishes a whole batch. Slow calls stay in the
// window for several passes. run returns only after the last of them.
func (t *turn) run() (emptied bool) {
	for {
		added := t.fill()
		if t.window.empty() {
			return !t.ending && !t.backlog() && !t.over()
		}
		if slow := t.await(added); t.hasWorker() && t.canStepAside(slow) {
			t.end = time.Time{}
			t.seat.state.Store(aside)
			t.relaxed.Store(int64(time.Since(t.created)))
			t.free()
		}
		if t.linger() {
			continue
		}
		settled := t.settle()
		if t.window.empty() {
			t.raiseFloor()
		}
		t.plan(settled)
	}
}

// await waits until the latest read is published, or until it is time to go on without
// the rest. If the turn has nothing new to publish or read, news of a message also ends the
// wait. It reports whether calls are still under way.
func (t *turn) await(added bool) (slow bool) {
	if slow, _ = t.window.activity(); !slow {
		return false
	}
	timer := time.NewTimer(max(patience, t.respite))
	defer timer.Stop()
	var rested <-chan time.Time
	var news <-chan struct{}
	if !added && !t.pending() {
		rested = time.After(t.respite)
	}
	for began, wait := time.Now(), true; wait; {
		select {
		case <-t.window.progress:
			wait = false
		case <-rested:
			news = t.seat.news
		case <-news:
			wait = false
			t.window.overtake() // constant news would keep the timer from firing
		case <-timer.C:
			wait = t.window.flowing() && time.Since(began) < patienceMost
			t.window.overtake()
			timer.Reset(patience)
		}
	}
	slow, _ = t.window.activity()
	return slow
}

// canStepAside reports whether the worker is of more use in another lane. That is so when
// only slow calls are left, or only the settle of a small last batch.
func (t *turn) canStepAside(slow bool) bool {
	if t.probe {
		return false
	}
	if !slow {
		return !t.pending() && !t.cfg.UntilEmpty && t.window.load.below(t.batch.part(4))
	}
	_, spare := t.window.activity()
	return spare && len(t.slots) < cap(t.slots) && (t.ending || !t.backlog() || t.over())
}

// sheds reports whether a turn without a worker should end, so that another relay can help.
// While all calls are in use, one such turn ends per Config.Turn.
func (t *turn) sheds() bool {
	now, last := int64(time.Since(t.created)), t.relaxed.Load()
	if len(t.slots) < cap(t.slots) {
		t.relaxed.Store(now)
		return false
	}
	t.shed = !t.hasWorker() && now-last > int64(t.cfg.Turn) && t.relaxed.CompareAndSwap(last, now)
	return t.shed
}

// hasWorker reports whether the turn occupies a worker. A new worker stays for Config.Turn.
func (t *turn) hasWorker() bool {
	if t.end.IsZero() && t.seat.state.Load() == working {
		t.end, t.rounds = time.Now().Add(t.cfg.Turn), 0
	}
	return !t.end.IsZero()
}

// over reports whether the worker's time is up. It always gets one round of reads.
func (t *turn) over() bool {
	return t.hasWorker() && t.rounds > 0 && !t.midRound && time.Now().After(t.end)
}

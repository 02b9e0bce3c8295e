package relay

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

const (
	// callWait is how long a lane waits for its publish calls before it works around them.
	callWait = 20 * time.Millisecond
	// maxShortWait caps the waits that only save work, so that they add little latency.
	maxShortWait = 250 * time.Millisecond
)

// driver is the event loop of one Run or Drain. Its goroutine owns all state and never blocks on the database
// or the publisher. It starts each operation in another goroutine, which hands back the result. After each
// result or deadline, driver.step decides from the current state what to do next.
//
// The driver keeps no list of timers. A step asks about each time that matters with reachedOrSetTimer, and the next step
// comes at the earliest one that is still ahead. That is the only effect that a question may have.
type driver struct {
	relay *Relay
	cfg   *Config
	// stop ends when the relay is told to stop. publish ends after the grace period. work ends last,
	// and is used for database operations.
	stop, publish, work context.Context //nolint:containedctx // the three ways in which a run ends
	enough              func() bool     // set during Drain

	now     time.Time
	wake    time.Time // when to step again
	results chan func()
	running int // operations under way

	holds       []*hold   // the lanes held, in the order in which they get publish calls
	answered    time.Time // when the last publish call ended
	outOfBudget bool      // a read waits for room in Relay.budget
	roundAt     time.Time // the earliest time for the next round's read
	settleAt    time.Time // the earliest time for the next round's settle
	ending      bool      // the run is ending, so no more lanes are claimed
	refusal     error     // why the relay may not serve the outbox
	parts       int       // counts the parts of failed batches
	polls       poller
	suspects    suspects
}

// run drives the relay until it has stopped or has nothing left to do.
func (d *driver) run() {
	timer := time.NewTimer(0)
	stop := d.stop.Done()
	defer timer.Stop()
	d.pollNow()
	for {
		d.now = time.Now()
		d.wake = d.now.Add(time.Hour)
		d.step()
		if d.finished() {
			return
		}
		timer.Reset(time.Until(d.wake))
		select {
		case apply := <-d.results:
			d.apply(apply)
			for range len(d.results) {
				d.apply(<-d.results)
			}
		case <-d.relay.wakeUps.signal:
		case <-timer.C:
		case <-stop:
			stop = nil
		}
	}
}

// finished reports whether the run is ending, and has nothing left to wait for.
func (d *driver) finished() bool { return d.ending && len(d.holds) == 0 && d.running == 0 }

// stopped reports whether the relay was told to stop.
func (d *driver) stopped() bool { return d.stop.Err() != nil }

func (d *driver) isDrain() bool { return d.enough != nil }

// endsWhenEmpty reports whether the run ends by itself once it has nothing to do.
func (d *driver) endsWhenEmpty() bool { return d.isDrain() || d.cfg.UntilEmpty }

// step starts whatever the current state allows.
func (d *driver) step() {
	d.checkFailover()
	d.takeWakeUps()
	if d.stopped() {
		d.ending = true
	}
	d.endPauses()
	d.followRecovery()
	for _, h := range d.holds {
		d.followFullPause(h)
		d.keepLease(h)
	}
	d.countTokens()
	for _, h := range d.holds {
		d.unshelveLane(h)
	}
	d.send()
	d.bookTokens()
	d.read()
	d.settle()
	d.readPeers()
	d.handOver()
	d.writeNote()
	d.confirm()
	d.poll()
}

// start runs operation in a new goroutine. The operation returns a function, apply, which then
// runs on the driver's goroutine.
func (d *driver) start(operation func() (apply func())) {
	d.running++
	go func() { d.results <- operation() }()
}

// query starts a database operation with a timeout of one lease. It reports a failure to the observer.
func (d *driver) query(ctx context.Context, op string, do func(context.Context) error, apply func(error)) {
	d.start(func() func() {
		ctx, cancel := context.WithTimeout(ctx, d.cfg.Lease)
		defer cancel()
		err := d.relay.connected(ctx, do)
		if err != nil {
			d.relay.erred(ctx, op, err)
		}
		return func() { apply(err) }
	})
}

func (d *driver) apply(result func()) {
	d.now = time.Now()
	d.running--
	d.checkFailover()
	result()
}

// reachedOrSetTimer reports whether the time is t or later. If not, it schedules a step at t.
func (d *driver) reachedOrSetTimer(t time.Time) bool {
	if d.now.Before(t) {
		d.wakeAt(t)
		return false
	}
	return true
}

// wakeAt schedules a step at t, unless one comes sooner.
func (d *driver) wakeAt(t time.Time) {
	if t.Before(d.wake) {
		d.wake = t
	}
}

// stepAgain schedules a step right after this one.
func (d *driver) stepAgain() { d.wakeAt(d.now) }

// checkFailover resets the floors after a sign of a failover, since the new server may have other seqs and other leases.
func (d *driver) checkFailover() {
	suspected := d.relay.failover.Swap(false)
	if suspected {
		d.relay.floors.Reset()
		d.polls.last = time.Time{} // force a poll, which checks the epochs
	}
}

// readHorizon reads a horizon if one is due.
func (d *driver) readHorizon(backlog bool) {
	r := d.relay
	if r.sweeper == nil {
		return
	}
	query, ok := r.floors.Next(d.now, backlog)
	if !ok {
		return
	}
	var found *dialect.Horizon
	d.query(d.stop, "horizon", func(ctx context.Context) error {
		h, err := r.sweeper.Horizon(ctx, r.db, query.Above)
		if err == nil {
			found = &h
		}
		return err
	}, func(error) { r.floors.Done(d.now, query, found) })
}

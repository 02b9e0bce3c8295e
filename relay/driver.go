package relay

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// driver runs a relay once. Its goroutine owns all state and never blocks on the database or the
// publisher. It starts each operation in another goroutine, which hands back the result. After
// each result or deadline, step decides again from the state alone.
type driver struct {
	relay *Relay
	cfg   *Config
	// stop ends when the relay stops, and publish after the grace period. work lasts longest
	// and is for the database.
	stop, publish, work context.Context //nolint:containedctx // the three ways in which a run ends
	enough              func() bool     // set during Drain

	now     time.Time
	wake    time.Time // the earliest deadline that step has asked about
	results chan func()
	running int // operations under way

	holds           []*hold   // the next to get a call comes first
	calls, doubtful int       // under way; see driver.fits
	short           bool      // a read waits for room in Relay.budget
	roundAt         time.Time // of the next read that lanes share
	settleAt        time.Time // of the next settle that they share
	stalled         bool      // nothing gets through, so lanes are left to other relays
	ending          bool      // no more lanes are taken
	polls           poller
}

// run drives the relay until it has stopped or has nothing left to do.
func (d *driver) run() {
	timer, stop := time.NewTimer(0), d.stop.Done()
	defer timer.Stop()
	d.hurry()
	for {
		d.now = time.Now()
		d.wake = d.now.Add(time.Hour)
		if d.step(); d.ending && len(d.holds) == 0 && d.running == 0 {
			return
		}
		timer.Reset(time.Until(d.wake))
		select {
		case apply := <-d.results:
			d.apply(apply)
			for range len(d.results) {
				d.apply(<-d.results)
			}
		case <-d.relay.news.signal:
		case <-timer.C:
		case <-stop:
			stop = nil
		}
	}
}

func (d *driver) step() {
	d.heed()
	d.hear()
	stalls, failing := d.relay.health.Stalls()
	d.stalled = failing && d.reached(stalls)
	d.ending = d.ending || d.stop.Err() != nil
	for _, h := range d.holds {
		d.guard(h)
	}
	d.send()
	d.read()
	d.settle()
	d.leave()
	d.poll()
}

// start runs an operation in a new goroutine. The driver's goroutine then calls the function
// that it returns.
func (d *driver) start(operation func() (apply func())) {
	d.running++
	go func() { d.results <- operation() }()
}

// query starts an operation on the database, which may take up to a lease. A failure goes to the
// observer.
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
	d.heed()
	result()
}

// reached reports whether t has come. If not, the driver steps again at t.
func (d *driver) reached(t time.Time) bool {
	if !d.now.Before(t) {
		return true
	}
	if t.Before(d.wake) {
		d.wake = t
	}
	return false
}

// heed acts on a sign of a failover. The new server may have other seqs and other leases.
func (d *driver) heed() {
	if d.relay.failover.Swap(false) {
		d.relay.floors.Reset()
		d.polls.last = time.Time{} // the next round polls, and so checks the epochs
	}
}

// look reads a horizon if one is due.
func (d *driver) look(backlog bool) {
	r := d.relay
	if r.sweeper == nil {
		return
	}
	look, ok := r.floors.Next(d.now, backlog)
	if !ok {
		return
	}
	var found *dialect.Horizon
	d.query(d.stop, "horizon", func(ctx context.Context) error {
		h, err := r.sweeper.Horizon(ctx, r.db, look.Above)
		if err == nil {
			found = &h
		}
		return err
	}, func(error) { r.floors.Done(d.now, look, found) })
}

package relay

import (
	"context"
	"sync"
	"time"
)

// dispatcher hands lanes with work to idle workers, and releases kept lanes that stay empty.
type dispatcher struct {
	*Relay
	stop, work, publish context.Context //nolint:containedctx // see tenure

	turns    sync.WaitGroup
	busy     int           // workers
	finished chan bool     // a worker is free; true while its lane is still busy
	pause    time.Duration // after the next empty poll
}

// dispatch polls and starts turns until stop ends or nothing is left to do.
func (r *Relay) dispatch(stop, work, publish context.Context) {
	d := &dispatcher{Relay: r, stop: stop, work: work, publish: publish, finished: make(chan bool, r.cfg.Workers), pause: r.cfg.PollMin}
	defer func() {
		d.releaseIdle(0)
		r.closing.Store(true)
		d.turns.Wait()
		r.closing.Store(false)
		r.giveBack(work, r.lanes.stale(0)) // a turn that ended at the same moment
	}()
	for {
		d.collect()
		if stop.Err() != nil {
			return
		}
		d.releaseIdle(r.cfg.keep())
		quiet := r.lanes.quiet()
		d.startNamed(r.cfg.Workers - d.busy - 1) // leave one for the poll, or other lanes could starve
		idle, started := r.cfg.Workers-d.busy, 0
		ok, probe, wait := r.health.admitTurns()
		if ok {
			if probe {
				idle = 1
			}
			for lease := range r.claim(stop, work, idle, probe) {
				started++
				d.start(lease, probe)
			}
			if probe && started == 0 {
				r.health.endProbeTurn()
			}
		}
		switch {
		case r.drained(quiet && started == 0):
			return
		case started == idle:
			d.pause = r.cfg.PollMin
			continue
		case started > 0:
			// Every offered lane has a worker. Poll again soon for new work.
			wait, d.pause = r.cfg.PollMin, r.cfg.PollMin
		case wait > 0:
		case d.busy == 0 && r.cfg.UntilEmpty && r.lanes.held() == 0 && !r.health.expects() && r.empty(stop):
			return
		default:
			wait = jitter(d.pause)
			if r.polling >= pollSlow {
				wait = max(wait, min(pollShare*r.polling, pollShareMost))
			}
			d.pause = min(d.pause*2, r.cfg.PollMax)
		}
		if r.enough != nil {
			wait = max(wait, r.cfg.PollMax/2) // the caller of Drain reports new work
		}
		if woken := d.wait(time.Now().Add(wait)); woken {
			d.pause = r.cfg.PollMin
		}
	}
}

// After a slow poll, pause at least pollShare times its duration, up to pollShareMost, so
// idle relays do not load a busy server.
const (
	pollSlow      = 5 * time.Millisecond
	pollShare     = 10
	pollShareMost = 250 * time.Millisecond
)

// start gives a lane a worker.
func (d *dispatcher) start(l lease, probe bool) {
	d.busy++
	if l.resumed {
		return
	}
	wakes := d.wakes.Load()
	d.turns.Go(func() {
		// Messages may have arrived since the turn's last read.
		switch hasWorker := d.turn(d.stop, d.work, d.publish, l, probe, func() { d.finished <- true }); {
		case hasWorker:
			d.finished <- false
		case l.named && wakes == d.wakes.Load():
			signal(d.named)
		default:
			signal(d.woken)
		}
	})
}

// startNamed starts up to n turns that need no poll. It reports whether every named lane now has one.
func (d *dispatcher) startNamed(n int) bool {
	taken, all := d.takeNamed(n)
	for _, l := range taken {
		d.start(l, false)
	}
	return all
}

// wait lasts until the next poll is due, and serves named lanes meanwhile. It reports whether
// it ended early.
func (d *dispatcher) wait(next time.Time) (woken bool) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		left, kept := d.lanes.next(d.cfg.keep())
		timer.Reset(min(time.Until(next), left))
		select {
		case <-d.stop.Done():
			return false
		case <-timer.C:
			if !kept || !time.Now().Before(next) {
				return false
			}
			d.releaseIdle(d.cfg.keep())
		case <-d.woken:
			return true
		case <-d.named:
			if !d.startNamed(d.cfg.Workers - d.busy) {
				return true
			}
			// The same transaction may have written messages that it could not name.
			if soon := time.Now().Add(d.cfg.PollMin); soon.Before(next) {
				next, d.pause = soon, d.cfg.PollMin
			}
		case stays := <-d.finished:
			if d.busy--; !stays {
				return true
			}
		}
	}
}

// collect counts the workers that have finished. If all are busy, it waits for one. A long
// wait means the relay is overloaded, so it releases its kept lanes to other relays.
func (d *dispatcher) collect() {
	timer := time.NewTimer(2 * d.cfg.PollMin)
	defer timer.Stop()
	for d.busy == d.cfg.Workers || len(d.finished) > 0 { // a stop ends turns soon
		select {
		case <-d.finished:
			d.busy--
		case <-timer.C:
			// Repeat, because a slow settle can add a kept lane later.
			d.releaseIdle(0)
			timer.Reset(d.cfg.keep())
		}
	}
}

// releaseIdle releases the lanes that have been kept for at least idle.
func (d *dispatcher) releaseIdle(idle time.Duration) {
	if stale := d.lanes.stale(idle); len(stale) > 0 {
		d.turns.Go(func() { d.giveBack(d.work, stale) })
	}
}

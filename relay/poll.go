package relay

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// poller is the state of the search for work.
type poller struct {
	next      time.Time     // when the next poll is due
	notBefore time.Time     // only a wake-up starts a poll before this time
	interval  time.Duration // the wait that will follow the next poll
	immediate bool          // the next poll starts at once
	running   bool
	last      time.Time // when the last poll began
	disproved int64     // the last result of Floors.Disproved
	// offers are the free lanes with work, least recently served first.
	offers []dialect.Candidate
	// clean is true if the relay has been idle since before the last poll. checked is true if
	// Relay.Empty has been called since that poll, for Config.UntilEmpty.
	clean, checked bool
}

// After a slow poll, an idle relay waits at least searchFactor times its duration, up to maxShortWait, so
// that it does not load a busy server. A relay with traffic does not, or a distant server would multiply its latency.
const (
	slowPoll     = 5 * time.Millisecond
	searchFactor = 10
)

// pollNow makes the next poll start at once.
func (d *driver) pollNow() {
	d.polls.immediate = true
	d.pollSoon()
}

// pollSoon brings the next poll forward, since activity suggests that more work is coming.
func (d *driver) pollSoon() {
	p := &d.polls
	p.interval = d.cfg.PollMin
	p.clean = false
	if soon := d.now.Add(p.interval); soon.Before(p.next) && !d.isDrain() {
		p.next = soon
	}
}

// searchTime returns how long a search of one lane took, as the basis of a delay. The result is
// capped, so that one very slow query delays reads for at most Config.BreakerMax.
func (d *driver) searchTime(began time.Time) time.Duration {
	return min(d.now.Sub(began), d.cfg.BreakerMax/searchFactor)
}

// poll starts a poll when one is due, and claims the lanes that earlier polls have found.
func (d *driver) poll() {
	p := &d.polls
	if d.ending {
		if !p.running && slices.ContainsFunc(d.holds, (*hold).awaitsRules) {
			d.startPoll()
		}
		return
	}
	d.claimOffers()
	if d.saturated() {
		p.notBefore = p.last.Add(min(d.cfg.PollMax, maxShortWait))
	}
	if n := d.relay.floors.Disproved(); n != p.disproved {
		p.disproved = n
		d.pollNow()
	}
	d.endIfDone()
	if !d.pollDue() {
		return
	}
	d.scheduleNextPoll()

	polledLately := d.now.Sub(p.last) < min(10*d.cfg.PollMin, d.cfg.PollMax/2)
	if !polledLately || !d.holdsAll() {
		d.startPoll()
		return
	}
	for _, h := range d.holds {
		h.reader.ready.signal()
	}
	d.read()
	d.wakeAt(p.next)
}

func (d *driver) pollDue() bool {
	p := &d.polls
	if d.ending || p.running {
		return false
	}
	return p.immediate || d.reachedOrSetTimer(p.next) && d.reachedOrSetTimer(p.notBefore)
}

// scheduleNextPoll sets the time of the poll after this one, and doubles the interval.
func (d *driver) scheduleNextPoll() {
	p := &d.polls
	wait := d.relay.dice.Jitter(p.interval)
	if d.isDrain() {
		wait = max(wait, d.cfg.PollMax/2) // the caller of Drain reports new work
	}
	p.next = d.now.Add(wait)
	p.immediate = false
	p.interval = min(2*p.interval, d.cfg.PollMax)
}

// saturated reports whether every worker has a lane with more messages than it could read, so that a poll would
// only slow it down. Messages that merely wait for a publish call do not count: one read of a trickle can fill all calls.
func (d *driver) saturated() bool {
	lanes := 0
	for _, h := range d.holds {
		if h.reader.hasBacklog() {
			lanes++
		}
	}
	return lanes >= d.cfg.Workers
}

// holdsAll reports whether the relay holds every lane, so that a round's read can replace a poll for ready messages.
func (d *driver) holdsAll() bool {
	if slices.ContainsFunc(d.holds, func(h *hold) bool { return h.closed() }) {
		return false // a round does not read a closed lane
	}
	return d.relay.rounder != nil && len(d.holds) == len(d.relay.lanes) && !d.endsWhenEmpty()
}

func (d *driver) startPoll() {
	r := d.relay
	p := &d.polls
	began := d.now
	p.running = true
	p.last = began
	p.clean = d.idle()
	p.checked = false
	for i := range r.lanes {
		r.lanes[i].changed = false
	}
	floors := r.floors.ForPoll()
	plan := d.planSurvey()
	rules := &rulesRead{State: r.controls.state(), readable: r.controls.readable, plan: plan}
	var found []dialect.Candidate
	d.query(d.stop, "poll", func(ctx context.Context) (err error) {
		if r.sweeper != nil {
			found, err = r.sweeper.PollAbove(ctx, r.db, d.cfg.Owner, floors, len(r.lanes))
		} else {
			found, err = r.store.Poll(ctx, r.db, d.cfg.Owner, len(r.lanes))
		}
		if err != nil {
			return err
		}
		r.observe(Polled{Lanes: len(found), Took: time.Since(began)})
		return r.readRules(ctx, rules)
	}, func(err error) { d.finishPoll(began, found, rules, err) })
}

// finishPoll takes the result of a poll.
func (d *driver) finishPoll(began time.Time, found []dialect.Candidate, rules *rulesRead, err error) {
	p := &d.polls
	p.running = false
	if err != nil {
		found = nil
	}
	took := d.now.Sub(began)
	if took >= slowPoll && len(found) == 0 && len(d.holds) == 0 {
		p.notBefore = d.now.Add(min(searchFactor*took, maxShortWait))
	}

	p.offers = p.offers[:0]
	for _, c := range found {
		claimable := d.noteCandidate(c)
		if claimable {
			p.offers = append(p.offers, c)
		}
	}
	d.applyRules(rules)
	if isRefusal(err) {
		d.refuse(err)
	}
	d.endWaitForRules(began, err)
	d.readHorizon(false)
	if d.isDrain() && !d.stopped() && !d.ending {
		d.readPeers() // the next step would no longer see these offers
		d.claimOffers()
		d.ending = d.enough()
	}
}

// noteCandidate handles a lane that a poll found, and updates its hold, if any. It reports whether to claim the lane.
func (d *driver) noteCandidate(c dialect.Candidate) bool {
	if c.Lane >= len(d.relay.lanes) {
		return false // the schema has changed, which the next check reports
	}
	l := &d.relay.lanes[c.Lane]
	h := l.hold
	stale := l.changed
	switch {
	case h == nil && stale:
		d.pollNow()
	case h == nil:
		if l.freeSince.IsZero() || l.freeEpoch != c.Epoch {
			l.freeSince = d.now
			l.freeEpoch = c.Epoch
		}
		return true
	case h.closed():
		h.missed = true
	case h.leased() && !stale && c.Epoch != h.lease.Epoch:
		d.lose(h) // another relay claimed the lane, or a failover lost our claim
		h.missed = true
	default:
		h.reader.polled(c)
		if c.Due && d.failsIn(h) {
			h.active = d.now // keep the lane: after a release, the next poll would find it again
		}
	}
	return false
}

// idle reports whether no lane has anything under way.
func (d *driver) idle() bool {
	return !slices.ContainsFunc(d.holds, func(h *hold) bool { return h.busy() || d.cfg.UntilEmpty })
}

// endIfDone ends a Drain, or a run with Config.UntilEmpty, once a poll has found nothing to do.
func (d *driver) endIfDone() {
	r := d.relay
	p := &d.polls
	pollPending := p.running || p.immediate
	if !d.endsWhenEmpty() || pollPending || !d.idle() {
		return
	}
	switch {
	case !p.clean: // work may have come since the last poll began
		p.immediate = true
	case d.isDrain():
		d.ending = true
	case !p.checked:
		p.checked = true
		d.start(func() func() {
			empty := r.Empty(d.stop)
			return func() {
				if empty && d.idle() {
					d.ending = true
				}
			}
		})
	}
}

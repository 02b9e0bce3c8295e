package relay

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/batchsize"
)

// tenure is the state of a hold's lease.
type tenure struct {
	lease      dialect.Lease
	publishing context.Context //nolint:containedctx // ends with the lease or the grace period
	cancel     context.CancelCauseFunc

	leasing bool // a claim, renewal or release is under way
	leased  bool // the claim has succeeded
	lost    bool // the fence refused a write, or a settle failed for good
	// since is when the claim began. until is when the lease expires by the local clock, measured from
	// before the request.
	since, until, renewAt time.Time
}

// claimOffers claims the lanes that the last poll found, as long as fewer than Config.Workers held lanes have a backlog.
func (d *driver) claimOffers() {
	workers := 0
	for _, h := range d.holds {
		// A lane that is kept beyond its turn only waits for its calls, so it does not count as a worker.
		if !h.turn.behind.IsZero() && !d.behindForTurn(h) {
			workers++
		}
	}
	d.polls.offers = slices.DeleteFunc(d.polls.offers, func(c dialect.Candidate) bool {
		if workers >= d.cfg.Workers || d.relay.controls.halted.Load() || !d.mayClaim(&d.relay.lanes[c.Lane]) {
			return false
		}
		workers++
		d.claim(c)
		return true
	})
}

// claim begins a hold, and leases its lane. Stopping the relay does not cancel the query, because a
// canceled claim might still commit and block the lane for a whole lease.
func (d *driver) claim(c dialect.Candidate) {
	r := d.relay
	l := &d.relay.lanes[c.Lane]
	began := d.now
	lease := dialect.Lease{Lane: c.Lane, Owner: d.cfg.Owner}
	h := &hold{lane: l, tenure: tenure{lease: lease, leasing: true}, reader: reader{unread: true}, turn: turn{behind: d.now}}
	h.publishing, h.cancel = context.WithCancelCause(d.publish)
	h.want(c)
	if c.Owned && c.Epoch != l.claimedAt {
		h.ready.inherited = true
		h.due.inherited = c.Due
	}
	l.pins.expire(d.now)
	l.hold = h
	d.holds = append(d.holds, h)
	var ok bool
	d.query(d.work, "claim", func(ctx context.Context) (err error) {
		lease.Epoch, ok, err = r.store.Claim(ctx, r.db, lease.Lane, lease.Owner, d.cfg.Lease)
		if ok && err == nil {
			r.observe(Claimed{Lane: lease.Lane, Epoch: lease.Epoch})
		}
		return err
	}, func(err error) {
		if err != nil || !ok { // if the claim did commit, a later poll offers us the lane again
			d.drop(h)
			l.backoffUntil = d.now.Add(min(d.cfg.PollMin, maxShortWait))
			return
		}
		if lease.Epoch <= l.claimedAt { // the database has lost an earlier claim
			r.failover.Store(true)
		}
		h.leasing = false
		h.leased = true
		h.lease = lease
		l.changed = true
		l.claimedAt = lease.Epoch
		h.since = began
		h.turn.behind = d.now
		l.dueLast = lease.Epoch%2 == 1 // a turn may last for only one call, so ready and due messages go first by turns
		d.noteRenewal(h, began)
		d.doubt(h)
	})
}

// noteRenewal records a renewal that was requested at began.
func (d *driver) noteRenewal(h *hold, began time.Time) {
	if until := began.Add(d.cfg.Lease); until.After(h.until) {
		h.until = until
		h.renewAt = began.Add(d.cfg.Lease / 3)
	}
}

// keepLease renews a lane's lease when that is due. It closes the hold when the relay stops or the lease expires.
func (d *driver) keepLease(h *hold) {
	if d.stop.Err() != nil {
		h.close()
	}
	if !h.leased || h.lost {
		return
	}
	if d.reachedOrWake(h.until) {
		// Another relay may own the lane now. The settle is still tried, and the fence refuses it in that case.
		h.cancel(errLeaseLost)
		h.close()
	}
	if h.leasing || h.closed && !h.busy() || !d.reachedOrWake(h.renewAt) {
		return
	}
	r := d.relay
	began := d.now
	most := d.cfg.Lease / 3 // a short timeout leaves time to reconnect
	if left := h.until.Sub(began); left > 0 {
		most = min(most, left/2) // leave time for another try
	}
	h.leasing = true
	ok := false
	settling := h.settling
	queued := false
	d.query(d.work, "extend", func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, most)
		defer cancel()
		ok, err = r.store.Extend(ctx, r.db, h.lease, d.cfg.Lease)
		// The renewal may time out waiting for our own settle's lock. That is no failure: the settle
		// renews the lease too.
		queued = settling && (r.classify(err) == dialect.Conflict || batchsize.OverLimit(ctx, r.store, err))
		if queued {
			return nil
		}
		return err
	}, func(err error) {
		h.leasing = false
		switch {
		case err != nil, queued:
			h.renewAt = d.now.Add(d.cfg.Lease / 10)
		case ok:
			d.noteRenewal(h, began)
		default:
			d.lose(h)
		}
	})
}

// lose stops all work in a lane that is no longer ours.
func (d *driver) lose(h *hold) {
	h.lost = true
	h.cancel(errLeaseLost)
	h.close()
	d.relay.failover.Store(true)
}

// release gives up a lane that has nothing under way. If the query fails, the lease expires or
// this relay claims the lane again.
func (d *driver) release(h *hold) {
	r := d.relay
	lease := h.lease
	h.close()
	h.leasing = true
	h.leased = false
	h.turn.behind = time.Time{}
	d.query(d.work, "release", func(ctx context.Context) error {
		defer h.trail.Erase(ctx)
		if h.lost {
			r.observe(LeaseLost{Lane: lease.Lane, Epoch: lease.Epoch, Accepted: h.unsettled})
			if h.trail != nil { // the lease may still be ours, if only the trail has failed
				return r.store.Release(ctx, r.db, lease)
			}
			return nil
		}
		err := r.store.Release(ctx, r.db, lease)
		r.observe(Released{Lane: lease.Lane, Epoch: lease.Epoch, Published: h.published, Took: time.Since(h.since)})
		return err
	}, func(error) {
		d.drop(h)
		h.lane.changed = true
		if h.missed && !d.now.Before(h.lane.backoffUntil) {
			d.pollNow()
		}
	})
}

func (d *driver) drop(h *hold) {
	h.cancel(nil)
	h.lane.hold = nil
	d.holds = slices.DeleteFunc(d.holds, func(other *hold) bool { return other == h })
}

// backOff pauses a lane, for longer each time, so that the relay does not spin on it.
func (d *driver) backOff(h *hold, most time.Duration) {
	h.lane.failures++
	h.lane.backoffUntil = d.now.Add(d.relay.dice.Jitter(backoff.Ceiling(h.lane.failures, min(d.cfg.PollMin, maxShortWait), most)))
}

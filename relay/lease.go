package relay

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
)

// This file claims, renews and releases a lane's lease.

// leaser is the state of a hold's lease.
type leaser struct {
	lease      dialect.Lease
	leaseState leaseState
	publishing context.Context //nolint:containedctx // ends with the lease or the grace period
	cancel     context.CancelCauseFunc

	claimedAt time.Time // when the claim began
	expiresAt time.Time // by the local clock, measured from before the last request
	renewAt   time.Time
}

// leaseState says which query about the lease is under way. A hold has one at a time.
type leaseState uint8

const (
	// leaseClaiming allows no work yet. If the claim fails, the hold ends.
	leaseClaiming leaseState = iota
	// leaseHeld allows work, a renewal and the release.
	leaseHeld
	// leaseRenewing allows work. The release waits for the renewal.
	leaseRenewing
	// leaseReleasing allows nothing. The hold ends whatever the result.
	leaseReleasing
)

// leased reports whether the claim has succeeded, and the release has not begun.
func (l *leaser) leased() bool { return l.leaseState == leaseHeld || l.leaseState == leaseRenewing }

// claim begins a hold, and leases its lane. Stopping the relay does not cancel the query, because a
// canceled claim might still commit and block the lane for a whole lease.
func (d *driver) claim(c dialect.Candidate) {
	r := d.relay
	h := d.addHold(c)
	var epoch int64
	var ok bool
	d.query(d.work, "claim", func(ctx context.Context) (err error) {
		epoch, ok, err = r.engine.Claim(ctx, r.db, c.Lane, d.cfg.Owner, d.cfg.Lease)
		if ok && err == nil {
			r.observe(Claimed{Lane: c.Lane, Epoch: epoch})
		}
		return err
	}, func(err error) {
		if err != nil || !ok { // if the claim did commit, a later poll offers us the lane again
			d.dropHold(h)
			h.lane.backoffUntil = d.now.Add(d.cfg.minBackoff())
			return
		}
		d.finishClaim(h, epoch)
	})
}

func (d *driver) addHold(c dialect.Candidate) *hold {
	l := &d.relay.lanes[c.Lane]
	h := &hold{lane: l}
	h.lease = dialect.Lease{Lane: c.Lane, Owner: d.cfg.Owner}
	h.leaseState = leaseClaiming
	h.claimedAt = d.now
	h.publishing, h.cancel = context.WithCancelCause(d.publish)
	h.turn.begin(d.now)
	h.reader.polled(c)
	if c.Owned && c.Epoch != l.claimedEpoch {
		h.reader.inherit(c)
		l.inheritedAt = d.now
	}
	l.pins.expire(d.now)
	l.hold = h
	d.holds = append(d.holds, h)
	return h
}

func (d *driver) dropHold(h *hold) {
	h.cancel(nil)
	h.lane.hold = nil
	h.lane.woken = time.Time{}
	d.holds = without(d.holds, h)
}

// without removes v from s, in place.
func without[T comparable](s []T, v T) []T {
	return slices.DeleteFunc(s, func(other T) bool { return other == v })
}

// finishClaim records a claim that has succeeded.
func (d *driver) finishClaim(h *hold, epoch int64) {
	l := h.lane
	if epoch <= l.claimedEpoch { // the database has lost an earlier claim
		d.relay.failover.Store(true)
	}
	d.traffic.countClaim(d.now, l, epoch)
	d.traffic.timeClaim(d.polls.took + d.now.Sub(h.claimedAt))
	l.changed = true
	l.claimedEpoch = epoch
	l.dueLast = epoch%2 == 1 // a turn may last for only one call, so ready and due messages go first by turns

	h.lease.Epoch = epoch
	h.leaseState = leaseHeld
	h.turn.begin(d.now)
	h.noteRenewal(h.claimedAt, d.cfg.Lease)
	d.awaitRulesIfLate(h)
}

// noteRenewal records a renewal that was requested at began.
func (l *leaser) noteRenewal(began time.Time, length time.Duration) {
	expiresAt := began.Add(length)
	if expiresAt.After(l.expiresAt) {
		l.expiresAt = expiresAt
		l.renewAt = began.Add(length / 3)
	}
}

// keepLease renews a lane's lease when that is due. It closes the hold when the relay stops or the lease expires.
func (d *driver) keepLease(h *hold) {
	if d.stopped() {
		h.close()
	}
	if !h.leased() || h.lost() {
		return
	}
	if d.reachedOrSetTimer(h.expiresAt) {
		// Another relay may own the lane now. The settle is still tried, and the fence refuses it in that case.
		h.cancel(errLeaseLost)
		h.close()
	}
	aboutToRelease := h.closed() && !h.busy()
	if h.leaseState == leaseHeld && !aboutToRelease && d.reachedOrSetTimer(h.renewAt) {
		d.renew(h)
	}
}

func (d *driver) renew(h *hold) {
	r := d.relay
	began := d.now
	timeout := d.cfg.Lease / 3 // a short timeout leaves time to reconnect
	if left := h.expiresAt.Sub(began); left > 0 {
		timeout = min(timeout, left/2) // leave time for another try
	}
	h.leaseState = leaseRenewing
	settling := h.settling
	var ok, behindSettle bool
	d.query(d.work, "extend", func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		ok, err = r.engine.Extend(ctx, r.db, h.lease, d.cfg.Lease)
		// The renewal may time out waiting for our own settle's lock. That is no failure: the settle
		// renews the lease too.
		behindSettle = settling && (r.classify(err) == dialect.Conflict || batchsize.OverLimit(ctx, r.engine, err))
		if behindSettle {
			return nil
		}
		return err
	}, func(err error) {
		h.leaseState = leaseHeld
		switch {
		case err != nil, behindSettle:
			h.renewAt = d.now.Add(d.cfg.Lease / 10)
		case ok:
			h.noteRenewal(began, d.cfg.Lease)
		default:
			d.lose(h)
		}
	})
}

// release gives up a lane that has nothing under way. If the query fails, the lease expires or
// this relay claims the lane again.
func (d *driver) release(h *hold) {
	r := d.relay
	lease := h.lease
	lost := h.lost()
	h.close()
	h.leaseState = leaseReleasing
	h.turn.end()
	d.query(d.work, "release", func(ctx context.Context) error {
		defer h.trail.Erase(ctx)
		if lost {
			r.observe(LeaseLost{Lane: lease.Lane, Epoch: lease.Epoch, Accepted: h.unsettled})
			if h.trail != nil { // the lease may still be ours, if only the trail has failed
				return r.engine.Release(ctx, r.db, lease)
			}
			return nil
		}
		err := r.engine.Release(ctx, r.db, lease)
		r.observe(Released{Lane: lease.Lane, Epoch: lease.Epoch, Published: h.published, Took: time.Since(h.claimedAt)})
		return err
	}, func(error) {
		d.dropHold(h)
		h.lane.changed = true
		switch {
		case h.lane.inBackoff(d.now):
		case h.missed:
			d.polls.atOnce()
		case d.traffic.shared > 0 && !d.keepsEmptied(h): // another instance may have had a wake-up during the hold
			d.polls.advance()
		}
	})
}

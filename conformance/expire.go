package conformance

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// endLease makes a lease expire, as if its time were over. Unlike a release, it leaves the
// owner and the epoch in place.
func (t *trial) endLease(lease dialect.Lease) {
	_, err := t.store().Extend(t.ctx, t.db, lease, time.Microsecond)
	t.must(err, "end the lease of lane %d", lease.Lane)
}

// expire keeps expiring owner's leases in box, whenever their lanes have work, until stop is called or the
// scenario ends. Expiring them once is not enough, because a dead relay's last claim or settle may still commit.
func (t *trial) expire(box *outbox.Outbox, owner string) (stop func()) {
	return t.repeat(func() { expireOnce(t.ctx, box, owner) })
}

// expireIdle is like expire for the scenario's outbox, and includes the lanes without work.
func (t *trial) expireIdle(owner string) {
	t.repeat(func() {
		lanes, _ := t.store().ViewLanes(t.ctx, t.db)
		for _, l := range lanes {
			if l.Owner == owner && l.Left > 0 {
				_, _ = t.store().Extend(t.ctx, t.db, dialect.Lease{Lane: l.Lane, Owner: owner, Epoch: l.Epoch}, time.Microsecond)
			}
		}
	})
}

// repeat keeps calling f until stop is called or the scenario ends. It lets a call finish, because a canceled
// statement could take effect later.
func (t *trial) repeat(f func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for more := true; more; more = backoff.Sleep(ctx, pollTime) {
			f()
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.onStop(stop)
	return stop
}

// expireOnce ends owner's current leases. It ignores errors, since the server may be down.
func expireOnce(ctx context.Context, box *outbox.Outbox, owner string) {
	leases, _ := leasesOf(ctx, box, owner)
	for _, lease := range leases {
		_, _ = box.Store().Extend(ctx, box.DB(), lease, time.Microsecond)
	}
}

// leasesOf returns owner's leases on lanes with work. A poll offers those lanes to nobody else.
func leasesOf(ctx context.Context, box *outbox.Outbox, owner string) ([]dialect.Lease, error) {
	own, err := box.Store().Poll(ctx, box.DB(), owner, box.Tables().Lanes)
	if err != nil || len(own) == 0 {
		return nil, err
	}
	free, err := box.Store().Poll(ctx, box.DB(), "nobody", box.Tables().Lanes)
	if err != nil {
		return nil, err
	}
	var leases []dialect.Lease
	for _, c := range own {
		if !slices.ContainsFunc(free, func(f dialect.Candidate) bool { return f.Lane == c.Lane }) {
			leases = append(leases, dialect.Lease{Lane: c.Lane, Owner: owner, Epoch: c.Epoch})
		}
	}
	return leases, nil
}

// leasesEndWithin checks that owner's leases end within the given time.
func (t *trial) leasesEndWithin(owner string, most time.Duration) {
	asked := time.Now()
	lanes, err := t.store().ViewLanes(t.ctx, t.db)
	t.must(err, "view lanes")
	slack := time.Since(asked) + t.resolution() // a renewal may commit after the query has read the clock
	for _, l := range lanes {
		if l.Owner == owner && l.Left > most+slack {
			t.error("the lease of lane %d has %v left, and the relay's lease is %v", l.Lane, l.Left, most)
		}
	}
}

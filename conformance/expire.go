package conformance

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// endLease makes a lease expire, as if its time were over. Unlike a release, it leaves the
// owner and the epoch in place.
func (t *trial) endLease(lease dialect.Lease) {
	_, err := t.store().Extend(t.ctx, t.db, lease, time.Microsecond)
	t.must(err, "end the lease of lane %d", lease.Lane)
}

// expire makes owner's leases in box expire as soon as their lanes have work, until stop is
// called or the scenario ends. Once is not enough: the last claim or settle of a dead
// relay may still commit.
func (t *trial) expire(box *outbox.Outbox, owner string) (stop func()) {
	ctx, cancel := context.WithCancel(t.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			// A cancelled statement could take effect after stop has returned.
			expireOnce(t.ctx, box, owner)
			select {
			case <-ctx.Done():
			case <-time.After(pollTime):
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.onStop(stop)
	return stop
}

// expireOnce ends the leases of the lanes that a poll offers to owner alone. It ignores
// errors, since the server may be away.
func expireOnce(ctx context.Context, box *outbox.Outbox, owner string) {
	store, db, lanes := box.Store(), box.DB(), box.Tables().Lanes
	own, _ := store.Poll(ctx, db, owner, lanes)
	if len(own) == 0 {
		return
	}
	free, _ := store.Poll(ctx, db, "nobody", lanes)
	for _, c := range own {
		if !slices.ContainsFunc(free, func(f dialect.Candidate) bool { return f.Lane == c.Lane }) {
			_, _ = store.Extend(ctx, db, dialect.Lease{Lane: c.Lane, Owner: owner, Epoch: c.Epoch}, time.Microsecond)
		}
	}
}

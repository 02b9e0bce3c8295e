package relay

import (
	"context"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// claim takes up to n free lanes that have work. It yields each at once, so the first need
// not wait for the last. A stop does not cancel a running claim: the claim might still
// commit and block its lane for a whole lease.
func (r *Relay) claim(ctx, work context.Context, n int, probe bool) iter.Seq[lease] {
	return func(yield func(lease) bool) { r.claimEach(ctx, work, n, probe, yield) }
}

func (r *Relay) claimEach(ctx, work context.Context, n int, probe bool, yield func(lease) bool) {
	r.look(ctx)
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Lease)
	defer cancel()
	work, cancelWork := context.WithTimeout(work, r.cfg.Lease)
	defer cancelWork()
	began, polled := time.Now(), r.lanes.moment()
	// The poll also returns our own lanes. Ask for twice what we need, because other relays
	// compete for them.
	lanes, err := r.poll(ctx, 2*n+r.lanes.held())
	if err != nil {
		r.erred(ctx, "poll", err)
		return
	}
	r.polling = time.Since(began)
	r.observe(Polled{Lanes: len(lanes), Took: r.polling})
	for _, candidate := range lanes {
		r.seats[candidate.Lane].polled(candidate)
		r.lingers.Store(candidate.Newest != 0)
	}
	// Shuffle, so that relays with the same poll result try different lanes first.
	rand.Shuffle(len(lanes), func(i, j int) { lanes[i], lanes[j] = lanes[j], lanes[i] })
	claimed := 0
	for _, candidate := range lanes {
		if claimed == n || ctx.Err() != nil {
			return
		}
		if !probe && r.seats[candidate.Lane].state.CompareAndSwap(asking, working) {
			if claimed++; !yield(lease{resumed: true}) {
				return
			}
			continue
		}
		l, kept, ok := r.lanes.take(candidate.Lane, polled, r.cfg.Lease/2)
		if !ok {
			continue
		}
		if kept && l.Epoch != candidate.Epoch {
			// Another relay claimed the lane, or a failover lost our claim.
			r.observe(LeaseLost{Lane: l.Lane, Epoch: l.Epoch})
			r.forget()
			kept = false
		}
		if !kept {
			if l, ok, err = r.claimOne(work, candidate.Lane); err != nil || !ok {
				r.lanes.end(candidate.Lane)
				if err != nil {
					// If the claim did commit, a later poll offers us the lane again.
					r.erred(work, "claim", err)
					return
				}
				continue
			}
			r.observe(Claimed{Lane: l.Lane, Epoch: l.Epoch})
		}
		l.due = candidate.Due
		claimed++
		if !yield(l) {
			return
		}
	}
}

func (r *Relay) claimOne(ctx context.Context, lane int) (l lease, ok bool, err error) {
	began := time.Now()
	epoch, ok, err := r.store.Claim(ctx, r.db, lane, r.cfg.Owner, r.cfg.Lease)
	return lease{
		Lease: dialect.Lease{Lane: lane, Owner: r.cfg.Owner, Epoch: epoch},
		since: began, until: began.Add(r.cfg.Lease),
	}, ok, err
}

// giveBack releases lanes that were kept.
func (r *Relay) giveBack(work context.Context, held []lease) {
	ctx, cancel := context.WithTimeout(work, r.cfg.Lease)
	defer cancel()
	for i := range held {
		r.release(ctx, &held[i])
		r.lanes.end(held[i].Lane)
	}
	if r.lanes.missed() {
		r.Wake()
	}
}

// release ends a lease. If that fails, the lease expires or we claim the lane again.
func (r *Relay) release(ctx context.Context, l *lease) {
	if err := r.store.Release(ctx, r.db, l.Lease); err != nil {
		r.erred(ctx, "release", err)
	}
	r.observe(Released{Lane: l.Lane, Epoch: l.Epoch, Published: l.published, Took: time.Since(l.since)})
}

// empty reports whether no relay has anything left to do.
func (r *Relay) empty(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Lease)
	defer cancel()
	// Messages that another relay is publishing count as work until they are settled.
	work, _, err := r.store.Pending(ctx, r.db, r.cfg.Owner)
	if err != nil {
		r.erred(ctx, "poll", err)
		return false
	}
	return !work
}

package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
)

// Drain delivers what can be delivered now, releases its lanes and returns. It replaces
// [Relay.Run] for a caller that knows when there is work, as package shop does. It does not
// check the database, send heartbeats or purge, and it does not wait for an unavailable
// broker or for other relays. It does wait for a pace; see also [Relay.Shelved]. Backoffs and open breakers last from one call to the next. Call
// [Relay.Wake] if more work arrives during a call.
//
// If enough is not nil, Drain calls it between polls. Once it returns true, Drain lets the lanes that it
// holds finish their turns and claims no more. If ctx ends, Drain stops as Run does.
//
// Drain returns an error only if Run was called, another Drain is running, or the relay is refused; see [Relay.Admit].
func (r *Relay) Drain(ctx context.Context, enough func() bool) error {
	if r.ran.Swap(true) {
		return fmt.Errorf("drain: %w: the relay is in use: make another relay", outbox.ErrInvalid)
	}
	defer r.ran.Store(false)
	r.floors.Resume(time.Now())
	return r.serve(ctx, func(context.Context) {}, func() bool { return enough != nil && enough() })
}

// Purge removes what is past its retention, unless another relay has just done so. Errors
// go to the observer. Only callers of [Relay.Drain] need it.
func (r *Relay) Purge(ctx context.Context) { r.purgeOnce(ctx, r.regularPurge(r.created)) }

// Empty reports whether nothing is left to do, as Config.UntilEmpty defines it. After an
// error, which goes to the observer, it returns false.
func (r *Relay) Empty(ctx context.Context) bool {
	if r.controls.allPaused.Load() {
		return true
	}
	if int64(time.Since(r.created)) < r.lastDue.Load() || r.shelves.open.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Lease)
	defer cancel()
	// Messages that another relay is publishing count as work until they are settled.
	work, _, err := r.engine.Pending(ctx, r.db, r.cfg.Owner)
	if err != nil {
		r.erred(ctx, "poll", err)
	}
	return !work && err == nil
}

// Config returns the relay's configuration, with defaults filled in. Retention stays 0 if it was not set.
func (r *Relay) Config() Config { return r.cfg }

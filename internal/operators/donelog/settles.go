package donelog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// awaitSettles waits until each lane's relay has settled what it had published at the first look.
//
// Only a lane's owner publishes, and it settles before it releases the lane. So a lane without an owner is settled. Each
// settle also changes the lane's row. The first change may end a settle that was under way, but the second began after the look.
//
// A lane whose lease expires first is stalled. Its relay may have published messages that still wait.
func (l *Log) awaitSettles(ctx context.Context) error {
	type watch struct {
		epoch, until int64
		changes      int
		over         bool
	}
	lanes := make(map[int]*watch)
	l.stalled = make(map[int]bool)
	for look := 1; ; look++ {
		leases, err := l.leases(ctx)
		if err != nil {
			return err
		}
		waits := false
		for _, lease := range leases {
			w := lanes[lease.Lane]
			if w == nil {
				w = &watch{epoch: lease.Epoch, until: lease.Until}
				lanes[lease.Lane] = w
			}
			if w.epoch != lease.Epoch || w.until != lease.Until {
				w.epoch, w.until = lease.Epoch, lease.Until
				w.changes++
			}
			w.over = w.over || len(lease.Owner) == 0 || w.changes >= 2
			l.stalled[lease.Lane] = !w.over && lease.Until <= lease.Now
			waits = waits || !w.over && !l.stalled[lease.Lane]
		}
		if !waits {
			return nil
		}
		if !backoff.Sleep(ctx, min(time.Duration(look)*10*time.Millisecond, 250*time.Millisecond)) {
			return ctx.Err()
		}
	}
}

// leases returns the lanes' rows, unless a move holds them.
func (l *Log) leases(ctx context.Context) (leases []sqlrepair.Lease, err error) {
	err = l.read(ctx, func(ctx context.Context) error {
		leases, err = l.tables.Leases(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	return leases, RefuseMove(leases)
}

// RefuseMove returns an error for both sides of a move, since either may lack messages.
func RefuseMove(leases []sqlrepair.Lease) error {
	for _, lease := range leases {
		if owner := string(lease.Owner); frozen.IsMove(owner) {
			return fmt.Errorf("%w: %s: read the outbox at its new place, once the move has ended", engine.ErrNotReady, owner)
		}
	}
	return nil
}

// Stalled reports whether a waiting message may have been published by a relay that has stopped without settling it.
func (l *Log) Stalled(e *Entry) bool { return e.Pos == 0 && l.stalled[e.Lane] }

// AnyStalled reports whether any lane is stalled.
func (l *Log) AnyStalled() bool { return slices.Contains(slices.Collect(maps.Values(l.stalled)), true) }

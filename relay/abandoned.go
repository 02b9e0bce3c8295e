package relay

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// freeAbandoned claims and releases the lanes that a dead relay has left without work. No poll finds those, and
// subscribers cannot move their positions while the owner might still be settling.
//
// It leaves a lane alone until polls have had their chance, since they must learn of the crash.
func (r *Relay) freeAbandoned(ctx context.Context) {
	lanes, err := r.engine.ViewLanes(ctx, r.db)
	owner := text.Fit("purge by "+r.cfg.Owner, maxOwner) // under its own name, a claim could take a lane from the driver
	for i := 0; i < len(lanes) && err == nil; i++ {
		l := &lanes[i]
		if l.Owner == "" || frozen.IsMove(l.Owner) || l.Left > -r.cfg.PollMax {
			continue
		}
		lease, ok := dialect.Lease{Lane: l.Lane, Owner: owner}, false
		if lease.Epoch, ok, err = r.engine.Claim(ctx, r.db, l.Lane, owner, r.cfg.Lease); ok {
			err = r.engine.Release(ctx, r.db, lease)
		}
	}
	if err != nil {
		r.erred(ctx, "free lanes", err)
	}
}

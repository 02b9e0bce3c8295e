package receive

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox/internal/backoff"
)

// tend looks after the outbox until ctx ends. It rests for longer if a look is slow, so that its cost stays small in any outbox.
func (r *Receiver) tend(ctx context.Context) {
	var logged time.Time
	for rest := reportEvery; ctx.Err() == nil; backoff.Sleep(ctx, rest) {
		began := time.Now()
		err := r.look(ctx, 2*rest)
		if err != nil && ctx.Err() == nil && time.Since(logged) >= 10*logEvery {
			logged = time.Now()
			r.log.WarnContext(ctx, "receiver cannot look for losses and requeued messages, and tries again", "error", err)
		}
		rest = min(max(reportEvery, 20*time.Since(began)), logEvery)
	}
}

func (r *Receiver) look(ctx context.Context, lately time.Duration) error {
	brief, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	some, err := r.outbox.Store().Stats(brief, r.outbox.DB(), 1)
	if err != nil {
		return r.wrap("count messages", err)
	}
	if r.positions.InMemory() {
		_, _ = r.positions.Read(brief) // finds the table after a migration; a source that needs it reports failures
	}
	if err = errors.Join(r.countLosses(brief, some), r.reportMixed(brief, lately)); some.Retry > 0 {
		err = errors.Join(err, r.redecode(ctx))
	}
	return err
}

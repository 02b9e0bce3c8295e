package batchsize

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// patience is how long Insist retries after conflicts.
const patience = 15 * time.Second

// Insist retries do for a while if do fails with a [dialect.Conflict], so that a short lock timeout
// does not end the work.
func Insist(ctx context.Context, d dialect.Dialect, do func() error) error {
	patient, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for try := 1; ; try++ {
		err := do()
		if d.Classify(err) != dialect.Conflict {
			return err
		}
		if !backoff.Sleep(patient, backoff.Shared.Delay(try, 10*time.Millisecond, time.Second)) {
			return err
		}
	}
}

// Run is [Size.All] with a new Size, and with [Insist] for each step.
func Run(ctx context.Context, e *engine.Engine, most, limit int, do func(n int) (int, error)) (int, error) {
	return new(Size).All(ctx, e, most, limit, func(n int) (total int, err error) {
		err = Insist(ctx, e.Dialect, func() error {
			did, err := do(n - total)
			total += did
			return err
		})
		return total, err
	})
}

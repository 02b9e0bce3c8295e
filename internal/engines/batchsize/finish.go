package batchsize

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// grace is how long a step may outlive the caller's context.
const grace = 10 * time.Second

// Finish runs a step that changes rows, unless ctx has ended. If ctx ends meanwhile, the step may go on for a while.
// A server can commit a statement that its client has canceled, and nobody would count those rows.
func Finish(ctx context.Context, step func(context.Context) (int, error)) (int, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	own, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if backoff.Sleep(own, grace) {
			cancel()
		}
	})()
	return step(own)
}

package relay

import (
	"context"
	"errors"

	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// errTooLarge replaces the error of a read or settle that exceeded the server's limit. It is not
// reported as a failure, because the operation is retried with fewer rows.
var errTooLarge = errors.New("over the server's limit")

// fitting cuts a read down to what the server's limits have allowed lately.
func (r *Relay) fitting(load window.Load) window.Load {
	load.Rows = r.size.Of(load.Rows)
	return load
}

// shrink checks whether err means that an operation on this many rows exceeded the server's limit. If so,
// it makes later reads smaller and returns errTooLarge. Otherwise it returns err.
func (r *Relay) shrink(ctx context.Context, rows int, err error) error {
	if rows <= 1 || !batchsize.OverLimit(ctx, r.engine, err) {
		return err
	}
	r.size.Shrink(rows)
	return errTooLarge
}

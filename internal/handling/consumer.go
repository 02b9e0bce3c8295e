package handling

import (
	"context"
	"sync/atomic"
	"time"
)

// A Consumer identifies a consumer to relays.
type Consumer struct {
	Name string
	// Timeout is the longest that is set for one of its handlers, or 0.
	Timeout time.Duration
	// Receives reports whether it has a source. The instance that stores a message then wakes its own relay.
	Receives bool
	// ExpectsMore keeps a relay with UntilEmpty running, since messages may still come from the source.
	ExpectsMore atomic.Bool
	// CaughtUp is set once such a run has taken all that waited at the source.
	CaughtUp atomic.Bool
	// TxCalls, unless 0, is the most calls of handlers with a transaction. Further ones would only
	// wait for the pool, and handlers without a transaction can use them.
	TxCalls atomic.Int64
	// Flush does at once the cleanup that the consumer would later do in the background.
	Flush func(context.Context)
}

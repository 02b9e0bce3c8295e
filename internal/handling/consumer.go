package handling

import (
	"context"
	"sync"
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
	// TxCalls, unless 0, is the most calls of handlers with a transaction. Further ones would only
	// wait for the pool, and handlers without a transaction can use them.
	TxCalls atomic.Int64
	// Flush does at once the cleanup that the consumer would later do in the background.
	Flush func(context.Context)
}

// unseen holds the consumers of this process that no relay has found in its publisher.
var unseen sync.Map

// Announce notes that c has handlers, so that any publisher of this process may be calling it.
func (c *Consumer) Announce() { unseen.Store(c, true) }

// Seen notes that a relay has found c in its publisher.
func (c *Consumer) Seen() { unseen.Delete(c) }

// MayBeWrapped reports whether this process has a consumer of that name whose relay is unknown.
func MayBeWrapped(name string) bool {
	for key := range unseen.Range {
		if c, _ := key.(*Consumer); c.Name == name {
			return true
		}
	}
	return false
}

type reachedKey struct{}

// OnReached returns a context that calls f whenever a consumer gets messages with it.
func OnReached(ctx context.Context, f func(*Consumer)) context.Context {
	return context.WithValue(ctx, reachedKey{}, f)
}

// Reached tells the relay of ctx that its messages have reached c.
func (c *Consumer) Reached(ctx context.Context) {
	if f, ok := ctx.Value(reachedKey{}).(func(*Consumer)); ok {
		f(c)
	}
}

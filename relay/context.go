package relay

import (
	"context"

	"github.com/outbox-suite/outbox"
)

type contextKey struct{}

// FromContext returns the relay that calls a publisher with ctx, or nil if there is none. Several relays
// may share a publisher: a webhook divides its requests fairly among them, and a receiver refuses to
// store messages in the outbox that they come from.
func FromContext(ctx context.Context) *Relay {
	r, _ := ctx.Value(contextKey{}).(*Relay)
	return r
}

// NewContext returns a context for which [FromContext] returns r. A relay does this for each call. A publisher
// that wraps another needs it only if it does not pass its own context on.
func NewContext(ctx context.Context, r *Relay) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// Outbox returns the outbox that r serves.
func (r *Relay) Outbox() *outbox.Outbox { return r.outbox }

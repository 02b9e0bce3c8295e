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

// NewContext returns a copy of ctx that carries r. A relay adds itself to the context of each call, so a
// publisher needs NewContext only if it calls another publisher with an unrelated context.
func NewContext(ctx context.Context, r *Relay) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// Outbox returns the outbox that r serves.
func (r *Relay) Outbox() *outbox.Outbox { return r.outbox }

package relay

import "context"

// Middleware surrounds each call of a publisher, for example for logs or metrics. It passes ctx, or
// a context derived from it, and the messages to next, and returns one result per message. To change a message,
// it passes a copy with the same id, seq, topic, key and type.
//
// It may split the call, or fail some messages itself. Then next refuses each message that would overtake an
// earlier one of its key. If the middleware returns that error for the message, the relay sends it again at no cost.
//
// The errors of next include messages that a pause or a deadline has stopped, so count failures with the event [Attempted].
// To send topics elsewhere, use a router: while the wrapped broker is unreachable, the relay seldom calls the middleware.
type Middleware func(ctx context.Context, messages []Message, next Publisher) []error

// Wrap returns a publisher that calls p through m. Relays and routers still find all optional interfaces of p.
// It returns nil if p is nil, and p if m is nil.
func Wrap(p Publisher, m Middleware) Publisher {
	if p == nil || m == nil {
		return p
	}
	return &wrapper{next: p, middleware: m}
}

type wrapper struct {
	next       Publisher
	middleware Middleware
}

func (w *wrapper) Publish(ctx context.Context, messages []Message) []error {
	return w.middleware(ctx, messages, guarded{next: w.next, guard: newOrderGuard(messages)})
}

func (w *wrapper) Unwrap() Publisher { return w.next }

// guarded is the publisher that middleware gets for one call.
type guarded struct {
	next  Publisher
	guard *orderGuard
}

func (g guarded) Publish(ctx context.Context, part []Message) []error {
	return g.guard.publish(ctx, part, g.next)
}

func (g guarded) Unwrap() Publisher { return g.next }

// As returns the first publisher in the chain of p that implements T, and reports whether there is one. The chain
// is p, followed by the publishers found by calling an Unwrap() Publisher method repeatedly, as in [errors.As].
// It ends at a router, which answers for its routes itself.
//
// Use As instead of a type assertion to find an optional interface such as [Orderer].
func As[T any](p Publisher) (T, bool) {
	for {
		if t, ok := p.(T); ok {
			return t, true
		}
		w, ok := p.(interface{ Unwrap() Publisher })
		if !ok {
			var none T
			return none, false
		}
		p = w.Unwrap()
	}
}

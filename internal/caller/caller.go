// Package caller tells a publisher which relay is calling it, so that a shared publisher can treat its relays fairly.
package caller

import "context"

type key struct{}

// With returns a context that names the calling relay. The id must be comparable, and
// the same for all calls of one relay.
func With(ctx context.Context, id any) context.Context { return context.WithValue(ctx, key{}, id) }

// From returns the id that [With] set, or nil.
func From(ctx context.Context) any { return ctx.Value(key{}) }

package sqltx

import (
	"context"
	"math"
	"time"
)

type ownKey struct{}

// Own returns a context for the store's statements in a transaction that this module has begun with ctx. A store may
// then make the server end that transaction if the client vanishes. It leaves a caller's transaction as it is, so
// never pass the result to a caller's code.
func Own(ctx context.Context) context.Context {
	deadline, _ := ctx.Deadline()
	return context.WithValue(ctx, ownKey{}, deadline)
}

// Owned reports whether ctx comes from [Own]. A living client rolls back once the time left has passed.
// Without a deadline, that is the longest duration.
func Owned(ctx context.Context) (left time.Duration, ok bool) {
	deadline, ok := ctx.Value(ownKey{}).(time.Time)
	if deadline.IsZero() {
		return math.MaxInt64, ok
	}
	return max(time.Until(deadline), 0), true
}

package passthrough

import "context"

type countKey struct{}

// OnCount returns a context with which a receiver passes each of its source's counts of waiting messages to f.
// It passes -1 when the source disconnects. Calls may run concurrently.
func OnCount(ctx context.Context, f func(waiting int64)) context.Context {
	return context.WithValue(ctx, countKey{}, f)
}

// Counted returns the function that [OnCount] has set, or one that does nothing.
func Counted(ctx context.Context) func(waiting int64) {
	if f, ok := ctx.Value(countKey{}).(func(int64)); ok {
		return f
	}
	return func(int64) {}
}

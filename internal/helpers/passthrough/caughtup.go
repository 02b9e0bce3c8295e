package passthrough

import (
	"context"
	"time"
)

type caughtUpKey struct{}

// OnCaughtUp returns a context with which [ReportCaughtUp] calls f.
func OnCaughtUp(ctx context.Context, f func(upTo time.Time)) context.Context {
	return context.WithValue(ctx, caughtUpKey{}, f)
}

// ReportCaughtUp tells the receiver of ctx that it has taken the messages up to a time. It is for a source that cannot count,
// or knows better than its count. From the first call on, even with a zero time, only a count of zero says the same.
func ReportCaughtUp(ctx context.Context, upTo time.Time) {
	if f, ok := ctx.Value(caughtUpKey{}).(func(time.Time)); ok {
		f(upTo)
	}
}

type byKeyKey struct{}

// OnByKey returns a context with which [ReportByKey] calls f.
func OnByKey(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, byKeyKey{}, f)
}

// ReportByKey tells the receiver of ctx that the broker has a queue for each key, so that new messages may pass old ones.
func ReportByKey(ctx context.Context) {
	if f, ok := ctx.Value(byKeyKey{}).(func()); ok {
		f()
	}
}

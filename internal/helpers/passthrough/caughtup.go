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

// ReportCaughtUp tells the receiver of ctx that it has taken the messages up to a time. It is for a source that cannot count.
func ReportCaughtUp(ctx context.Context, upTo time.Time) {
	if f, ok := ctx.Value(caughtUpKey{}).(func(time.Time)); ok {
		f(upTo)
	}
}

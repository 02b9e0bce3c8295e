package passthrough

import "context"

type startKey struct{}

// OnStart returns a context with which [ReportStart] calls f.
func OnStart(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, startKey{}, f)
}

// ReportStart tells the receiver of ctx that the source skips the messages from before a time. The receiver
// would not know if the user has called StartingAt. A source calls it before it stores anything.
func ReportStart(ctx context.Context) {
	if f, ok := ctx.Value(startKey{}).(func()); ok {
		f()
	}
}

package passthrough

import "context"

type hiddenRouterKey struct{}

// OnHiddenRouter returns a context with which [ReportHiddenRouter] calls f.
func OnHiddenRouter(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, hiddenRouterKey{}, f)
}

// ReportHiddenRouter tells the relay of ctx that its messages have reached a router that it cannot see.
func ReportHiddenRouter(ctx context.Context) {
	if f, ok := ctx.Value(hiddenRouterKey{}).(func()); ok {
		f()
	}
}

package passthrough

import "context"

type readerKey struct{}

// OnReader returns a context in which [ReportReader] calls f.
func OnReader(ctx context.Context, f func(source any, reader string)) context.Context {
	return context.WithValue(ctx, readerKey{}, f)
}

// ReportReader tells the receiver of ctx how a subscription signs its positions; see position.Reader. The source tells
// it from others of that receiver, and must be comparable.
func ReportReader(ctx context.Context, source any, reader string) {
	if f, ok := ctx.Value(readerKey{}).(func(any, string)); ok {
		f(source, reader)
	}
}

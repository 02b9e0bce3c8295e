package passthrough

import "context"

// A Watch learns what a source counts and delivers. Calls may run concurrently.
type Watch interface {
	// Counted gets each count of waiting messages. It gets -1 if that is unknown, and when the source disconnects.
	Counted(waiting int64)
	// CountFailed says that the source can count, so its next -1 is a failure.
	CountFailed()
	// Stored gets the number of new messages in each transaction, and what [IsRecent] says of them.
	Stored(n int, recent bool)
}

type watchKey struct{}

// WithWatch returns a context with which a receiver and its source report to w.
func WithWatch(ctx context.Context, w Watch) context.Context {
	return context.WithValue(ctx, watchKey{}, w)
}

// WatchOf returns what [WithWatch] has set, or else a watch that does nothing.
func WatchOf(ctx context.Context) Watch {
	if w, ok := ctx.Value(watchKey{}).(Watch); ok {
		return w
	}
	return unwatched{}
}

type unwatched struct{}

func (unwatched) Counted(int64)    {}
func (unwatched) CountFailed()     {}
func (unwatched) Stored(int, bool) {}

// ReportCount calls sink.Waiting for a source that can count. So a negative count has failed.
func ReportCount(ctx context.Context, sink interface{ Waiting(n int64) }, waiting int64) {
	if waiting < 0 {
		WatchOf(ctx).CountFailed()
	}
	sink.Waiting(waiting)
}

type recentKey struct{}

// WithRecent returns a context for storing messages that were sent after their source had connected.
// A source that cannot count uses it to tell traffic from a backlog.
func WithRecent(ctx context.Context) context.Context {
	return context.WithValue(ctx, recentKey{}, true)
}

// IsRecent reports whether ctx comes from [WithRecent].
func IsRecent(ctx context.Context) bool { return ctx.Value(recentKey{}) != nil }

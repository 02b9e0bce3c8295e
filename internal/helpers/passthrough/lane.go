package passthrough

import "context"

type laneSessionKey struct{}

// OnLaneSession returns a context with which [ReportLaneSession] calls f.
func OnLaneSession(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, laneSessionKey{}, f)
}

// ReportLaneSession tells the relay of ctx that its publisher must connect again whenever another relay has held a lane.
func ReportLaneSession(ctx context.Context) {
	if f, ok := ctx.Value(laneSessionKey{}).(func()); ok {
		f()
	}
}

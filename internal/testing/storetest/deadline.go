package storetest

import "context"

// Deadline returns a context with ctx's values whose deadline passes when expire is called.
func Deadline(ctx context.Context) (_ context.Context, expire func()) {
	d := deadline{context.WithoutCancel(ctx), make(chan struct{})}
	return d, func() { close(d.done) }
}

type deadline struct {
	context.Context //nolint:containedctx // it is a context
	done            chan struct{}
}

func (d deadline) Done() <-chan struct{} { return d.done }

func (d deadline) Err() error {
	select {
	case <-d.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

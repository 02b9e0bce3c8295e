package handling

import (
	"context"
	"sync"
)

// A Record follows a handler that has succeeded without a transaction. If it fails, the handler must run again. So it
// may outlast the handler's timeout, and the relay waits for it.
type Record struct {
	over context.Context //nolint:containedctx // ends when the relay waits no more

	mu     sync.Mutex
	result chan error // of the last Write, or nil
}

// NewRecord returns the record of one call. Call cancel when that call is over.
func NewRecord() (r *Record, cancel func()) {
	over, cancel := context.WithCancel(context.Background())
	return &Record{over: over}, cancel
}

// Write calls write with a context that outlasts ctx, until the call is over. Without a relay, r is nil.
func (r *Record) Write(ctx context.Context, write func(context.Context) error) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	if r == nil {
		return write(ctx)
	}
	release := context.AfterFunc(r.over, cancel) //nolint:contextcheck // it ends ctx
	defer release()
	result := make(chan error, 1)
	r.mu.Lock()
	r.result = result
	r.mu.Unlock()
	err := write(ctx)
	result <- err
	return err
}

// Await waits for the result of [Record.Write] until ctx ends. If none has begun, it returns otherwise.
func (r *Record) Await(ctx context.Context, otherwise error) error {
	r.mu.Lock()
	result := r.result
	r.mu.Unlock()
	if result == nil {
		return otherwise
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

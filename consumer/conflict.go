package consumer

import (
	"context"
	"errors"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/handling"
)

// This file ends a deadlock among a handler's batches. Some servers take a second to find each
// victim, and the survivors soon deadlock again. So the first conflict rolls all of them back.

var errYield = errors.New("another batch has met a deadlock or another conflict")

// rivals holds the batches of one handler that are running.
type rivals struct {
	mu      sync.Mutex
	cancels map[*transaction]context.CancelCauseFunc
}

// join returns a context for t's handler that yield cancels. Call leave when the handler has returned. That
// does not end the context, since rows that the handler has left open would then break the connection.
func (r *rivals) join(ctx context.Context, t *transaction) (_ context.Context, leave func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cancels == nil {
		r.cancels = make(map[*transaction]context.CancelCauseFunc)
	}
	r.cancels[t] = cancel
	return ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.cancels, t)
	}
}

// yield cancels all batches.
func (r *rivals) yield() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, cancel := range r.cancels {
		cancel(errYield)
	}
}

// isConflict reports whether a batch has failed because of other transactions.
func (t *transaction) isConflict(err error) bool {
	return errors.Is(err, errYield) || t.consumer.outbox.Dialect().Classify(err) == dialect.Conflict
}

// resolveConflict stops the handler's other batches, and returns the error that makes the relay send single messages.
func (t *transaction) resolveConflict(ctx context.Context, err error) error {
	if errors.Is(err, errYield) {
		return &handling.SplitError{Cause: errYield.Error(), Conflict: true}
	}
	t.handler.rivals.yield()
	remedy := "lock rows in a fixed order, or set the handler's Concurrency to 1"
	if t.handler.rules.Shares {
		remedy = "turn ShareTx off for this type"
	}
	const line = "a transaction of several messages met a deadlock or another conflict, so its handler gets single messages for a while"
	t.consumer.notes.add(ctx, line, &t.messages[0], "error", err, "remedy", remedy)
	return &handling.SplitError{Cause: err.Error(), Conflict: true}
}

package consumer

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/handling"
)

// This file ends a deadlock among a consumer's batches. Some servers take a second to find each
// victim, and the survivors soon deadlock again. So the first slow conflict rolls all of them back.

const (
	// retryFor is how long a batch runs again after conflicts. Most serialization failures pass at once.
	retryFor = 250 * time.Millisecond
	// slowConflict is the age from which a failed batch has probably waited in a deadlock.
	slowConflict = 750 * time.Millisecond
)

var errYield = errors.New("another batch has met a deadlock or another conflict")

// rivals holds the batches whose handlers are running.
type rivals struct {
	mu      sync.Mutex
	running map[*transaction]bool
}

// join lets yield roll t back, until leave is called. A commit must not be interrupted.
func (r *rivals) join(t *transaction) (leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running == nil {
		r.running = make(map[*transaction]bool)
	}
	r.running[t] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.running, t)
	}
}

// yield cancels all batches.
func (r *rivals) yield() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for t := range r.running {
		t.cancel(errYield)
	}
}

// givesUp is [once.Job.GivesUp]. A shared transaction never runs again, since that would repeat outside calls.
func (t *transaction) givesUp() bool {
	return t.batch && (t.handler.rules.Shares || time.Since(t.began) >= retryFor)
}

// isConflict reports whether a batch has failed because of other transactions.
func (t *transaction) isConflict(err error) bool {
	return errors.Is(err, errYield) || t.consumer.outbox.Dialect().Classify(err) == dialect.Conflict
}

// resolveConflict logs a batch's conflict, and returns the error that makes the relay try single messages.
func (t *transaction) resolveConflict(ctx context.Context, err error) error {
	if errors.Is(err, errYield) {
		return &handling.SplitError{Cause: errYield.Error(), Conflict: true}
	}
	if time.Since(t.began) >= slowConflict {
		t.consumer.rivals.yield()
	}
	remedy := "lock rows in a fixed order, or set the handler's Concurrency to 1"
	if t.handler.rules.Shares {
		remedy = "turn ShareTx off for this type"
	}
	const line = "a transaction of several messages met a deadlock or another conflict, so its handler may get single messages for a while"
	t.consumer.notes.add(ctx, line, &t.messages[0], "error", err, "remedy", remedy)
	return &handling.SplitError{Cause: err.Error(), Conflict: true}
}

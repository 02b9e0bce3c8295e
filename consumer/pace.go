package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// beginWrite waits for a turn at the engine's single write lock, if it has one, or until ctx ends. Handlers' transactions and the records of
// handlers without one take turns, so neither starves the other or fills the pacer's delays. Call end after the transaction.
func (b *budget) beginWrite(ctx context.Context) (end func()) {
	if !b.outbox.Dialect().Capabilities().SingleWriter {
		return func() {}
	}
	select {
	case b.writer <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	pass := sync.OnceFunc(func() { <-b.writer })
	release := context.AfterFunc(ctx, pass) // the transaction then rolls back, even if its handler hangs
	paced := b.pacer.begin(ctx)
	return func() {
		paced()
		release()
		pass()
	}
}

// A pacer leaves a single write lock free for a sixth of the time. Writers poll for such a lock, so handlers
// that follow each other without a delay would starve the receiver, the relay and the service itself.
type pacer struct {
	mu   sync.Mutex
	next time.Time // when the handlers so far, and their delays, are over
}

// Delays add up until they reach minDelay, since a shorter sleep is not precise.
const (
	minDelay = 5 * time.Millisecond
	maxDelay = time.Second
)

// begin waits for the delay that earlier handlers owe. Call end after the next handler.
func (p *pacer) begin(ctx context.Context) (end func()) {
	p.mu.Lock()
	owed := max(0, time.Until(p.next))
	p.mu.Unlock()
	if owed >= minDelay {
		backoff.Sleep(ctx, owed)
		owed = 0
	}
	began := time.Now()
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.next = time.Now().Add(min(owed+time.Since(began)/5, maxDelay))
	}
}

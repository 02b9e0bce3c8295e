package webhook

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// forgetAfter is how long an idle host or flow is remembered.
const forgetAfter = time.Minute

var errBusy = errors.New("not sent, because the endpoint is busy with earlier requests")

// gates holds a gate for each host in use.
type gates struct {
	least int

	mu    sync.Mutex
	hosts map[string]*gate
	swept time.Time
}

func (s *gates) of(host string) *gate {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.swept) > forgetAfter {
		maps.DeleteFunc(s.hosts, func(_ string, g *gate) bool { return now.Sub(g.used) > forgetAfter && g.idle() })
		s.swept = now
	}
	g := s.hosts[host]
	if g == nil {
		g = &gate{queue: newQueue(s.least)}
		s.hosts[host] = g
	}
	g.used = now
	return g
}

// gate admits requests to one host. Its queue limits how many run at a time. It admits none while
// the host's Retry-After lasts.
type gate struct {
	used time.Time // guarded by gates.mu

	mu     sync.Mutex
	queue  queue
	resume time.Time
}

func (g *gate) with(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *gate) idle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queue.empty() && time.Now().After(g.resume)
}

// pass calls request when a slot is free, and reports whether it had to wait.
func (g *gate) pass(ctx context.Context, name flowName, request func() error) (waited bool, err error) {
	var t *ticket
	g.with(func() {
		t = g.queue.join(name)
		waited = !t.admitted
	})
	defer g.with(func() { g.queue.leave(t) })
	if waited {
		if err := waitForSlot(ctx, t.turn); err != nil {
			return true, relay.Backpressure(err)
		}
	}
	g.mu.Lock()
	w := &g.queue.windows[t.pace]
	size := w.size
	latency := t.flow.latency
	delay := time.Until(g.resume)
	g.mu.Unlock()
	if delay > 0 {
		return waited, delayed(delay)
	}
	if deadline, ok := ctx.Deadline(); ok && waited && time.Until(deadline) < latency*5/4 {
		return true, relay.Backpressure(errBusy) // the request would probably time out
	}
	began := time.Now()
	defer time.AfterFunc(slowAfter, func() { g.with(func() { g.queue.overdue(t) }) }).Stop()
	err = request()
	if errors.Is(err, passthrough.ErrRecalled) {
		return waited, err // it says nothing about the host
	}
	took, canceled := time.Since(began), errors.Is(ctx.Err(), context.Canceled)

	g.mu.Lock()
	defer g.mu.Unlock()
	if err == nil {
		t.flow.latency = took
	}
	if took < slowAfter && ctx.Err() == nil {
		t.flow.streak = 0
	}
	if isLocal(err) && !mayBeOverload(err) {
		return waited, err
	}
	if resume := time.Now().Add(relay.AskedDelay(err)); relay.IsUnavailable(err) && resume.After(g.resume) {
		g.resume = resume
	}
	// Refused messages, canceled calls and requests from before a resize say nothing
	// about the current load.
	if !relay.IsPermanent(err) && !canceled && size == w.size {
		w.record(took, err != nil)
	}
	return waited, err
}

// waitForSlot waits for a slot for at most half of the time left in ctx. A request that starts later
// might time out, and the endpoint would then get the message twice.
func waitForSlot(ctx context.Context, turn <-chan struct{}) error {
	var late <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		late = time.After(time.Until(deadline) / 2)
	}
	select {
	case <-turn:
		return nil
	case <-late:
		return errBusy
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errBusy, context.Cause(ctx))
	}
}

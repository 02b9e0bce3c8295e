// Package freezewatch lets tests distinguish a frozen machine from a failed publisher. A stall can trigger
// a publisher's own timeouts although its broker is healthy.
package freezewatch

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

const (
	step = 10 * time.Millisecond
	// least is the shortest pause that counts as a stall.
	least = time.Second
)

// Watch watches this process until ctx ends. stalled reports whether the process has been frozen at any time so far.
func Watch(ctx context.Context) (stalled func() bool) {
	var mu sync.Mutex
	last, seen := time.Now(), false
	stalled = func() bool {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		last, seen = now, seen || now.Sub(last) >= least
		return seen
	}
	go func() {
		for ; ctx.Err() == nil; time.Sleep(step) {
			stalled()
		}
	}()
	return stalled
}

// Await reports whether done is closed within d. It waits in short steps, so that a stall uses up
// only one step and a busy machine gets more time.
func Await(d time.Duration, done <-chan struct{}) bool {
	for range d / step {
		select {
		case <-done:
			return true
		case <-time.After(step):
		}
	}
	return false
}

// Publish calls p with a timeout so long that only a hang reaches it. It repeats a call that timed out during a stall.
func Publish(ctx context.Context, p relay.Publisher, ms []relay.Message) []error {
	for {
		call, cancel := context.WithTimeout(ctx, 2*time.Minute)
		stalled := Watch(call)
		errs := p.Publish(call, ms)
		again := call.Err() == nil && stalled() && slices.ContainsFunc(errs, timedOut)
		cancel()
		if !again {
			return errs
		}
	}
}

func timedOut(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

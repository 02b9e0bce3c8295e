package publishtest

import (
	"context"
	"sync"
	"time"
)

const (
	beatEvery = 10 * time.Millisecond
	// stallAfter is the shortest gap between two beats that counts as a stall.
	stallAfter = time.Second
)

// A pulse notices when this process stands still. A stall can trip a publisher's own
// timeouts although its broker is well.
type pulse struct {
	mu     sync.Mutex
	last   time.Time
	missed bool
}

// newPulse returns a pulse that beats until ctx ends.
func newPulse(ctx context.Context) *pulse {
	p := &pulse{last: time.Now()}
	go func() {
		for ; ctx.Err() == nil; time.Sleep(beatEvery) {
			p.stalled()
		}
	}()
	return p
}

// stalled beats, and reports whether the process has ever stood still.
func (p *pulse) stalled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.missed = p.missed || now.Sub(p.last) >= stallAfter
	p.last = now
	return p.missed
}

// awaitFor reports whether done is closed within d. It waits in short steps, so that a stall
// costs only one step and a busy machine gets longer.
func awaitFor(d time.Duration, done <-chan struct{}) bool {
	for range d / beatEvery {
		select {
		case <-done:
			return true
		case <-time.After(beatEvery):
		}
	}
	return false
}

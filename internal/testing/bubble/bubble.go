// Package bubble runs tests in virtual time.
package bubble

import (
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/outbox-suite/outbox/internal/harness/race"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// Test is [synctest.Test], but seeds all jitter, and uses one processor under the race detector.
//
// In Go 1.26, all timers of a bubble share one state in the race detector. A timer that is
// already due fires on the goroutine that sets or reads it. If two goroutines do that at
// once, the process crashes. The detector finds races on one processor too.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if race.Enabled {
		enter()
		defer leave()
	}
	synctest.Test(t, func(t *testing.T) { //nolint:forbidigo // the only call
		seedDice(t)
		f(t)
	})
}

// Main is the TestMain of a package that spends its time in bubbles. Their goroutines run only briefly, so further
// processors mostly spin. An everyday run therefore uses one. Their heap is small, so it may grow further than usual.
func Main(m *testing.M) {
	debug.SetGCPercent(400)
	if !race.Enabled && level.Everyday() {
		runtime.GOMAXPROCS(1)
	}
	m.Run()
}

var (
	mu      sync.Mutex
	bubbles int // the number of running bubbles
	procs   int // GOMAXPROCS before the first bubble began
)

func enter() {
	mu.Lock()
	defer mu.Unlock()
	if bubbles++; bubbles == 1 {
		procs = runtime.GOMAXPROCS(1)
	}
}

func leave() {
	mu.Lock()
	defer mu.Unlock()
	if bubbles--; bubbles == 0 {
		runtime.GOMAXPROCS(procs)
	}
}

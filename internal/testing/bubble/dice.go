package bubble

import (
	"math/rand/v2"
	"regexp"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// This file gives each bubble its own seeded dice. They decide all jitter and the default owners' names, so a test
// gets the same ones in each run, whichever tests run before or beside it.

var (
	diceMu sync.Mutex
	dice   = map[string]*rand.Rand{} // by bubble
)

//nolint:gochecknoinits // no goroutine may read the variable yet
func init() {
	outside := backoff.Shared
	backoff.Shared = func(n time.Duration) time.Duration {
		id := current()
		diceMu.Lock()
		defer diceMu.Unlock()
		if source := dice[id]; source != nil {
			return time.Duration(source.Int64N(int64(n)))
		}
		return outside(n)
	}
}

// seedDice seeds the dice of the caller's bubble, until the test ends.
func seedDice(t *testing.T) {
	t.Helper()
	id, source := current(), level.Rand(t)
	if id == "" {
		t.Fatal("this version of Go does not name the bubble in a stack trace: adapt package bubble")
	}
	diceMu.Lock()
	defer diceMu.Unlock()
	dice[id] = source
	t.Cleanup(func() {
		diceMu.Lock()
		defer diceMu.Unlock()
		delete(dice, id)
	})
}

var bubbleName = regexp.MustCompile(`synctest bubble \d+`)

// current names the caller's bubble, or returns "". Only the first line of a stack trace tells it.
func current() string {
	var line [128]byte
	return string(bubbleName.Find(line[:runtime.Stack(line[:], false)]))
}

package bubble_test

import (
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

// With -race, this test crashes in a plain synctest.Test.
func TestDueTimers(t *testing.T) {
	for range 300 {
		bubble.Test(t, func(*testing.T) {
			var timers sync.WaitGroup
			for range 8 {
				timers.Go(func() {
					for range 200 {
						<-time.After(0)
					}
				})
			}
			timers.Wait()
		})
	}
}

func TestOverlappingBubbles(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	entered, left := make(chan struct{}), make(chan struct{})
	var second sync.WaitGroup
	second.Go(func() {
		<-entered
		defer close(left)
		t.Run("second", func(t *testing.T) { bubble.Test(t, func(*testing.T) {}) })
	})
	bubble.Test(t, func(t *testing.T) {
		inside := runtime.GOMAXPROCS(0)
		close(entered)
		<-left
		if got := runtime.GOMAXPROCS(0); got != inside {
			t.Errorf("GOMAXPROCS is %d after the second bubble, want %d", got, inside)
		}
	})
	second.Wait()
	if got := runtime.GOMAXPROCS(0); got != before {
		t.Errorf("GOMAXPROCS is %d after both bubbles, want %d", got, before)
	}
}

func TestJitterRepeats(t *testing.T) {
	var rolls []string
	for range 2 {
		bubble.Test(t, func(*testing.T) {
			own := backoff.Shared.Suffix()
			other := make(chan string)
			go func() { other <- backoff.Shared.Suffix() }()
			rolls = append(rolls, own, <-other)
		})
		backoff.Shared.Suffix() // a roll outside changes nothing
	}
	if rolls[0] == rolls[1] || !slices.Equal(rolls[:2], rolls[2:]) {
		t.Errorf("two bubbles rolled %q, want the same two different numbers in each", rolls)
	}
}

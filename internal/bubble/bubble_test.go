package bubble_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/bubble"
)

// With -race, this test crashes in a plain synctest.Test.
func TestDueTimers(t *testing.T) {
	procs := runtime.GOMAXPROCS(0)
	var bubbles sync.WaitGroup
	for range 2 {
		bubbles.Go(func() {
			t.Run("overlapping", func(t *testing.T) {
				for range 100 {
					bubble.Test(t, fireTimers)
				}
			})
		})
	}
	bubbles.Wait()
	if got := runtime.GOMAXPROCS(0); got != procs {
		t.Errorf("%d processors are left, want %d", got, procs)
	}
}

func fireTimers(*testing.T) {
	var timers sync.WaitGroup
	for range 8 {
		timers.Go(func() {
			for range 200 {
				<-time.After(0)
			}
		})
	}
	timers.Wait()
}

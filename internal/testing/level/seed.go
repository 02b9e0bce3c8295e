package level

import (
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

// seed is the seed of all tests in this process.
var seed = sync.OnceValues(func() (uint64, error) {
	if os.Getenv("OUTBOX_SEED") == "" && !IsLong() {
		return 1, nil
	}
	return scenario.Seed()
})

// Seed returns OUTBOX_SEED, and prints it if the test fails. By default it is fresh in the long run, and 1 in the others.
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	n, err := seed()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			tb.Logf("OUTBOX_SEED=%d repeats this test's random choices", n)
		}
	})
	return n
}

// Rand returns a random source that depends only on [Seed] and the test's name.
func Rand(tb testing.TB) *rand.Rand {
	tb.Helper()
	return scenario.Rand(Seed(tb), tb.Name())
}

// Package await polls a condition until it holds.
package await

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// Patience is the timeout for a hang. No test's verdict may depend on it.
const Patience = 3 * time.Minute

// True waits until done reports true. If it never does, the test fails with what it
// waited for.
func True(tb testing.TB, what string, done func() bool) {
	tb.Helper()
	NoError(tb, what, func(context.Context) error {
		if !done() {
			return errors.New("it did not happen")
		}
		return nil
	})
}

// NoError waits until try succeeds. If it never does, the test fails with the last error.
// It also works in a test's clean-up.
func NoError(tb testing.TB, what string, try func(context.Context) error) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	if err := Poll(ctx, try); err != nil {
		tb.Fatalf("waited %v for %s: %v", Patience, what, err)
	}
}

// Text waits until read returns a text that contains all of want, and returns that text.
func Text(tb testing.TB, read func() string, want ...string) (text string) {
	tb.Helper()
	NoError(tb, "a text", func(context.Context) error {
		text = read()
		for _, w := range want {
			if !strings.Contains(text, w) {
				return fmt.Errorf("%q is missing from:\n%s", w, text)
			}
		}
		return nil
	})
	return text
}

// Poll calls try until it succeeds or ctx ends, and returns the last error.
func Poll(ctx context.Context, try func(context.Context) error) error {
	for n := 1; ; n++ {
		err := try(ctx)
		if err == nil || !backoff.Sleep(ctx, backoff.Ceiling(n, time.Millisecond, 50*time.Millisecond)) {
			return err
		}
	}
}

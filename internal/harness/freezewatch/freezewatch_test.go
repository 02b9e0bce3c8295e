package freezewatch

import (
	"context"
	"os"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/relay"
)

// Without a stall, a timeout is the publisher's fault.
func TestPublishKeepsTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		calls := 0
		errs := Publish(t.Context(), relay.PublisherFunc(func(context.Context, []relay.Message) []error {
			calls++
			Await(2*least, nil)
			return []error{relay.Unavailable(os.ErrDeadlineExceeded)}
		}), make([]relay.Message, 1))
		if calls != 1 || !timedOut(errs[0]) {
			t.Errorf("%d calls ended with %v, want one timeout", calls, errs)
		}
		Await(least, nil) // let the watching goroutine end
	})
}

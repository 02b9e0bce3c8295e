package consumer_test

import (
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/relay"
)

func TestHandlersLeaveASingleWriteLockFree(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, consumer.Config{})
		f.fault = func(relay.Message) error {
			time.Sleep(10 * time.Millisecond) // in virtual time
			return nil
		}
		began := time.Now()
		for _, m := range steps("k", 1, 2, 3, 4, 5, 6, 7) {
			f.must(errors.Join(f.Publish(t.Context(), []relay.Message{{Message: m}})...))
		}
		if took, want := time.Since(began), (70+12)*time.Millisecond; took != want {
			t.Errorf("seven handlers took %v, want %v with two pauses", took, want)
		}
	})
}

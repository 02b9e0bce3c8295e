package move

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestSilentDatabaseEndsTheMove(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := side{role: "target", cfg: Config{Wait: time.Minute}}
		err := s.do(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		if err == nil || !strings.Contains(err.Error(), "target: no answer within 6m") {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

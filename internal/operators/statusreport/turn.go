package statusreport

import (
	"context"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/lookout"
)

// InTurn reports whether an outbox has retries, and all only wait for their turn, like a backlog that was set aside.
type InTurn bool

// ReadInTurn looks for a retry of o that has failed. If it cannot tell at a glance, it assumes one.
func ReadInTurn(ctx context.Context, o *outbox.Outbox, s outbox.Stats) InTurn {
	if s.Retry == 0 {
		return false
	}
	failed, err := Within(ctx, glance, func(ctx context.Context) (bool, error) {
		return lookout.HasFailedRetry(ctx, engine.Of(o), o.DB(), o.Tables().Lanes)
	})
	return InTurn(err == nil && !failed)
}

// Note returns the text that follows the number of retries. It begins with a space, or is empty.
func (t InTurn) Note() string {
	if t {
		return " (none has failed: they wait for their turn)"
	}
	return ""
}

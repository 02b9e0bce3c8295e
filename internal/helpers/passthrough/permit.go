package passthrough

import (
	"context"
	"errors"
	"time"
)

// ErrRecalled is the result of a message that was not sent, because a control or its deadline no longer allowed it. That
// is no failure: the relay decides again what to do with the message.
var ErrRecalled = errors.New("not sent, because a control or its deadline stopped it while it waited")

// A Permit lets a publisher repeat the relay's checks after a message has waited in that publisher.
type Permit interface {
	// Valid reports whether a message of the call may still be sent. Its deadline may be zero.
	Valid(deadline time.Time) bool
	// Use is like Valid, but also counts the message toward its rate limits. Call it right before sending.
	Use(deadline time.Time) bool
}

type permitKey struct{}

// WithPermit returns a context that carries a call's permit.
func WithPermit(ctx context.Context, p Permit) context.Context {
	return context.WithValue(ctx, permitKey{}, p)
}

// PermitOf returns what [WithPermit] has set, or else a permit that allows everything.
func PermitOf(ctx context.Context) Permit {
	if p, ok := ctx.Value(permitKey{}).(Permit); ok {
		return p
	}
	return unlimited{}
}

// Locate makes the relay ask again for the destination of the call's topic. It reports whether the call began under that
// destination's controls. If not, return [ErrRecalled]. It is for a publisher that learns destinations during its calls, and keeps no order.
func Locate(ctx context.Context) bool {
	p, ok := PermitOf(ctx).(interface{ Locate() bool })
	return !ok || p.Locate()
}

// IsRetry reports whether the call's messages have been parked before.
func IsRetry(ctx context.Context) bool {
	p, ok := PermitOf(ctx).(interface{ IsRetry() bool })
	return ok && p.IsRetry()
}

type unlimited struct{}

func (unlimited) Valid(time.Time) bool { return true }
func (unlimited) Use(time.Time) bool   { return true }

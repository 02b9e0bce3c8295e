package relay

import (
	"errors"
	"fmt"
	"time"
)

// marked is an error with a mark of type M.
type marked[M any] struct {
	error
	mark M
}

type (
	permanent    struct{}
	unavailable  struct{}
	backpressure struct{}
)

func (e *marked[M]) Unwrap() error { return e.error }

func mark[M any](err error, m M) error {
	if err == nil {
		return nil
	}
	return &marked[M]{err, m}
}

func is[M any](err error) bool {
	_, ok := errors.AsType[*marked[M]](err)
	return ok
}

// Permanent marks err as one that no retry can fix: the message is
// dead at once. A nil err stays nil.
func Permanent(err error) error { return mark(err, permanent{}) }

// IsPermanent reports whether err was marked by [Permanent].
func IsPermanent(err error) bool { return is[permanent](err) }

// Unavailable marks err as an outage of the broker, or of something that a handler needs. It never costs
// an attempt, however long it lasts and whatever else succeeds. The relay delays the retries of the
// message's [Class]. A nil err stays nil.
func Unavailable(err error) error { return mark(err, unavailable{}) }

// IsUnavailable reports whether err was marked by [Unavailable].
func IsUnavailable(err error) bool { return is[unavailable](err) }

// Backpressure marks err as the answer of a broker that works but takes nothing for this
// topic now: its queue is full, or missing for a moment. The relay delays its retries and
// counts no attempt, however long that lasts. Other topics go on. The result is also
// [Unavailable]. A nil err stays nil.
func Backpressure(err error) error { return Unavailable(mark(err, backpressure{})) }

// IsBackpressure reports whether err was marked by [Backpressure].
func IsBackpressure(err error) bool { return is[backpressure](err) }

// RetryAfter marks err as the answer of a broker that asks for a delay. If err is also [Unavailable], the whole
// destination waits for that long. With [Backpressure] or a named [Class], only the class does. Otherwise only this message waits, for at
// most Config.RetryMax. RetryAfter has no effect on a [Permanent] error. A nil err stays nil.
func RetryAfter(err error, after time.Duration) error { return mark(err, after) }

// AskedDelay returns the delay given to [RetryAfter], or 0 if err has none.
func AskedDelay(err error) time.Duration {
	if e, ok := errors.AsType[*marked[time.Duration]](err); ok {
		return max(0, e.mark)
	}
	return 0
}

// PanicError is the result of every message in a Publish call that panicked.
type PanicError struct {
	// Value is what it panicked with.
	Value any
	// Stack is the stack trace of the panic.
	Stack []byte
}

// Error returns the value's text, without the stack.
func (e *PanicError) Error() string { return fmt.Sprintf("publisher panicked: %v", e.Value) }

// The results of [ErrorKind].
const (
	KindPermanent   = "permanent"   // marked by [Permanent]
	KindUnavailable = "unavailable" // marked by [Unavailable]
	KindTimeout     = "timeout"     // exceeded Config.PublishTimeout, or parked untried because its class is slow
	KindInterrupted = "interrupted" // ended by a lost lease or the relay's stop, or parked untried after a crash
	KindRefused     = "refused"     // any other
)

// ErrorKind classifies a publish error in one word, for metrics and logs. It returns ""
// for nil.
func ErrorKind(err error) string {
	switch {
	case err == nil:
		return ""
	case IsPermanent(err):
		return KindPermanent
	case IsUnavailable(err):
		return KindUnavailable
	case errors.Is(err, errPublishTimeout), errors.Is(err, errSetAside):
		return KindTimeout
	case interrupted(err), errors.Is(err, errUnreleased):
		return KindInterrupted
	default:
		return KindRefused
	}
}

package relay

import (
	"errors"
	"fmt"
	"time"
)

type permanentError struct{ err error }

func (e *permanentError) Error() string { return e.err.Error() }
func (e *permanentError) Unwrap() error { return e.err }

// Permanent marks err as one that no further attempt will cure: the message is
// dead at once. A nil err stays nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

// IsPermanent reports whether err was marked by [Permanent].
func IsPermanent(err error) bool {
	_, ok := errors.AsType[*permanentError](err)
	return ok
}

type unavailableError struct{ err error }

func (e *unavailableError) Error() string { return e.err.Error() }
func (e *unavailableError) Unwrap() error { return e.err }

// Unavailable marks err as an outage of the broker. The relay counts no attempt and waits
// with growing pauses. If the broker accepts other topics meanwhile, only this topic
// pauses. A nil err stays nil.
func Unavailable(err error) error {
	if err == nil {
		return nil
	}
	return &unavailableError{err}
}

// IsUnavailable reports whether err was marked by [Unavailable].
func IsUnavailable(err error) bool {
	_, ok := errors.AsType[*unavailableError](err)
	return ok
}

type backpressureError struct{ err error }

func (e *backpressureError) Error() string { return e.err.Error() }
func (e *backpressureError) Unwrap() error { return e.err }

// Backpressure marks err as the answer of a broker that works but takes nothing for this
// topic now: its queue is full, or missing for a moment. The relay pauses the topic and
// counts no attempt, however long that lasts. Other topics go on. The result is also
// [Unavailable]. A nil err stays nil.
func Backpressure(err error) error {
	if err == nil {
		return nil
	}
	return Unavailable(&backpressureError{err})
}

// IsBackpressure reports whether err was marked by [Backpressure].
func IsBackpressure(err error) bool {
	_, ok := errors.AsType[*backpressureError](err)
	return ok
}

type retryAfterError struct {
	err   error
	after time.Duration
}

func (e *retryAfterError) Error() string { return e.err.Error() }
func (e *retryAfterError) Unwrap() error { return e.err }

// RetryAfter marks err as the answer of a broker that asks for a pause. If err is also
// [Unavailable] the destination pauses, and with [Backpressure] the topic, for the whole
// time. Otherwise only this message waits, for at most Config.RetryMax. It has no effect
// on a [Permanent] error. A nil err stays nil.
func RetryAfter(err error, after time.Duration) error {
	if err == nil {
		return nil
	}
	return &retryAfterError{err, after}
}

// AskedDelay returns the delay given to [RetryAfter], or 0 if err has none.
func AskedDelay(err error) time.Duration {
	if e, ok := errors.AsType[*retryAfterError](err); ok {
		return max(0, e.after)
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
	KindTimeout     = "timeout"     // not within Config.PublishTimeout, or set aside with its topic
	KindInterrupted = "interrupted" // ended by a lost lease or the relay's stop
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
	case interrupted(err):
		return KindInterrupted
	default:
		return KindRefused
	}
}

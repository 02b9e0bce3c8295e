// Package quota lets a publisher tell the relay that its broker throttles it.
package quota

import "errors"

type exceededError struct{ error }

func (e exceededError) Unwrap() error { return e.error }

// Exceeded marks an outage as the answer of a broker that has not stored the message, but would at a lower rate.
func Exceeded(err error) error { return exceededError{err} }

// IsExceeded reports whether err was marked by [Exceeded].
func IsExceeded(err error) bool {
	_, ok := errors.AsType[exceededError](err)
	return ok
}

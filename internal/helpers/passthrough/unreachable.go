package passthrough

import "errors"

// Unreachable marks the error of a Probe whose publisher cannot send any message, as when it could not connect.
func Unreachable(publisher any, err error) error { return unreachableError{err, publisher} }

// IsUnreachable reports whether err says that this very publisher cannot connect. One that
// only contains such a publisher, as a router does, may have other brokers.
func IsUnreachable(publisher any, err error) bool {
	e, ok := errors.AsType[unreachableError](err)
	return ok && e.publisher == publisher
}

type unreachableError struct {
	error
	publisher any // a pointer
}

func (e unreachableError) Unwrap() error { return e.error }

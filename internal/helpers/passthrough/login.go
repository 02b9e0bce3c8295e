package passthrough

import "slices"

// AfterLogin marks the error of a Probe whose login has worked, and whose publisher may still be able to publish.
func AfterLogin(err error) error { return afterLoginError{err} }

// LoggedIn reports whether a Probe's result shows that its login has worked. For a router, that must hold for every route.
func LoggedIn(err error) bool {
	switch err := err.(type) { //nolint:errorlint // errors.As would accept one route of several
	case nil, afterLoginError:
		return true
	case interface{ Unwrap() error }:
		return err.Unwrap() != nil && LoggedIn(err.Unwrap())
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(err.Unwrap(), func(err error) bool { return !LoggedIn(err) })
	}
	return false
}

type afterLoginError struct{ error }

func (e afterLoginError) Unwrap() error { return e.error }

package passthrough

import "errors"

type overQuotaError struct{ error }

func (e overQuotaError) Unwrap() error { return e.error }

// OverQuota marks an outage as the answer of a broker that has not stored the message, but would at a lower rate.
func OverQuota(err error) error { return overQuotaError{err} }

// IsOverQuota reports whether err was marked by [OverQuota].
func IsOverQuota(err error) bool {
	_, ok := errors.AsType[overQuotaError](err)
	return ok
}

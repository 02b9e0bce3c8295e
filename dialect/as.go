package dialect

// As returns the first store in the chain of s that implements T, and reports
// whether there is one. The chain is s, followed by the stores found by calling
// an Unwrap() Store method repeatedly, as in [errors.As].
//
// Use As instead of a type assertion to find an optional interface such as
// [Waker]. A wrapper then needs only Unwrap to keep every optional interface of
// the store it wraps, except [Rounder]. An outbox looks them up once, when it is made.
func As[T any](s Store) (T, bool) {
	for {
		t, ok := s.(T)
		wrapper, wraps := s.(interface{ Unwrap() Store })
		if ok || !wraps {
			return t, ok
		}
		s = wrapper.Unwrap()
	}
}

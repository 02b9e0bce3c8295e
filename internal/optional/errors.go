package optional

// Limited is an optional interface of a store whose server can limit statements.
type Limited interface {
	// OverLimit reports whether the server undid a statement or transaction because it took
	// too long or did too much, so that a smaller one may succeed. A wait for a lock does not
	// count, and neither does an unknown outcome.
	OverLimit(err error) bool
}

// Judge is an optional interface of a dialect that classifies some wrong settings as transient
// errors. A running relay must outlast those, but at the start nothing has shown that the settings ever worked.
type Judge interface {
	// Misconfigured reports whether err says that a setting of the connection is wrong.
	Misconfigured(err error) bool
}

package optional

// Judge is an optional interface of a dialect that classifies some wrong settings as transient
// errors. A running relay must outlast those, but at the start nothing has shown that the settings ever worked.
type Judge interface {
	// Misconfigured reports whether err says that a setting of the connection is wrong.
	Misconfigured(err error) bool
}

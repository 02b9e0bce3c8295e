package control

// The reasons that relays store while they look for a message that ends their process. Relays of other releases
// read them, so do not change them.
const (
	// UnreleasedReason is the reason of a message that was among its lane's first after an expired lease.
	UnreleasedReason = "its lane was not released"
	// BegunReason replaces that reason during the message's call. An older relay does not know it, and watches the message again.
	BegunReason = "a try began after its lane was taken over"
	// CrashReason is the reason of a message whose call has had no outcome. An older relay also stores it in place of BegunReason.
	CrashReason = "the process ended while it was being published or handled"
)

// IsFailure reports whether a stored reason tells of a failure, and is not just a relay's note.
func IsFailure(reason string) bool {
	switch reason {
	case "", ShelfReason, UnreleasedReason, BegunReason:
		return false
	}
	return true
}

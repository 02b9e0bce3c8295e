package optional

import (
	"errors"

	"github.com/outbox-suite/outbox/dialect"
)

// An Edit is a dead row as it was read, and its new content.
type Edit struct {
	Old     *dialect.Parked
	Headers string
	Payload []byte // never empty
}

// ErrChanged means that an [Edit] came too late, and changed nothing.
var ErrChanged = errors.New("the message has changed")

// DeadWithID returns the filter for an id's dead rows.
func DeadWithID(id [16]byte) dialect.Filter {
	return dialect.Filter{IDs: [][16]byte{id}, States: []string{dialect.Dead}}
}

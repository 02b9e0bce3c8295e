package optional

import (
	"errors"

	"github.com/outbox-suite/outbox/dialect"
)

// An Edit is a parked row as the store returned it, and its new content.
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

// Filter selects the rows that have the id and the stored state of e.Old.
func (e *Edit) Filter() dialect.Filter {
	f := dialect.Filter{IDs: [][16]byte{e.Old.ID}, States: []string{e.Old.State}}
	if e.Old.State == dialect.Retry {
		f.States = append(f.States, dialect.Shelved)
	}
	return f
}

package statusreport

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// The states of a message that a consumer's outbox does not hold.
const (
	Received    = "received"
	NotReceived = "not received"
	NotFound    = "not found"
)

// An Absence says what is known about a message that a consumer's outbox does not hold.
type Absence struct {
	ID     uuid.UUID `json:"id"`
	State  string    `json:"state"`
	Reason string    `json:"reason"`
}

// Receipts holds what a consumer knows about some ids.
type Receipts struct {
	// Consumer is the consumer's name, or empty if the outbox is not known to be a consumer's.
	Consumer string
	list     []Absence
}

// ReadReceipts reports which ids o has received. Call it before looking for the messages, or one that arrives
// in between would seem to be purged. An outbox whose receivers cannot be read counts as one that only sends.
func ReadReceipts(ctx context.Context, o *outbox.Outbox, ids []uuid.UUID) Receipts {
	c, err := ReadConsumer(ctx, o)
	if err != nil || !c.Exists() {
		return Receipts{}
	}
	r := Receipts{Consumer: c.Name}
	for _, id := range ids {
		var recorded bool
		var err error
		for _, name := range frozen.ConsumerNames(o.Tables().Prefix, c.Name) {
			if !recorded && err == nil {
				recorded, err = o.Store().Recorded(ctx, o.DB(), name, id.String())
			}
		}
		switch {
		case err != nil:
			r.list = append(r.list, Absence{id, NotFound, "not received, or purged; the inbox cannot be read: " + err.Error()})
		case recorded:
			r.list = append(r.list, Absence{id, Received, "handled or discarded, and no longer kept"})
		default:
			r.list = append(r.list, Absence{id, NotReceived, "on its way, not subscribed to, or older than the inbox's records"})
		}
	}
	return r
}

// Absent describes the ids that the search did not find.
func (r Receipts) Absent(found func(uuid.UUID) bool) []Absence {
	return slices.DeleteFunc(slices.Clone(r.list), func(a Absence) bool { return found(a.ID) })
}

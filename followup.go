package outbox

import (
	"crypto/sha256"
	"fmt"

	"github.com/google/uuid"
)

// FollowUpID returns a stable id for a message that a handler enqueues because of m:
//
//	invoice.ID = consumer.Message(ctx).FollowUpID("billing", "invoice")
//
// If a failover makes the handler run again, both copies have this id, and the next service drops the second. It
// drops that copy even if you have corrected the handler meanwhile. To send corrections, change the name.
// If a dropped copy has a new revision, a consumer with revisions must skip that revision.
//
// The id depends only on m.ID, service and name, and is the same in every release. So give each follow-up of m its own name. If a
// service runs once for each tenant or region, include that in service. An event that sums up a batch
// cannot have a stable id, because a second run may form other batches.
//
// While the first copy is ready or scheduled, enqueueing the second fails with [ErrDuplicateID].
// If m.ID is zero, as it is outside a handler, the result is zero too, and [Outbox.Enqueue] generates a random id.
// Otherwise the result is a version 8 UUID. Do not sort by it.
func (m Message) FollowUpID(service, name string) uuid.UUID {
	if m.ID == uuid.Nil {
		return uuid.Nil
	}
	const version = 8
	names := fmt.Appendf(nil, "%d:%s%s", len(service), service, name)
	id := uuid.NewHash(sha256.New(), m.ID, names, version)
	copy(id[:6], m.ID[:6]) // usually a time, which keeps new ids together in an index
	return id
}

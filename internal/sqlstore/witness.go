package sqlstore

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
)

// Verify runs a query that selects 1 if a witness holds. It returns [optional.ErrStale] for any other result.
func Verify(ctx context.Context, tx dialect.Tx, query string, args ...any) error {
	holds, err := dialect.LookUp(ctx, tx, query, args...)
	if err == nil && holds.V != 1 {
		return optional.ErrStale
	}
	return err
}

// StaleUnlessRecorded tells why an insert under a witness has added nothing. It returns nil if the id is a
// duplicate, and otherwise [optional.ErrStale].
func StaleUnlessRecorded(ctx context.Context, in dialect.Inbox, tx dialect.Tx, consumer, id string) error {
	fresh, err := in.Record(ctx, tx, consumer, id)
	if fresh {
		return optional.ErrStale
	}
	return err
}

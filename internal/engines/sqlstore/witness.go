package sqlstore

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// Verify runs a query that selects 1 if a witness holds. It returns [dialect.ErrStale] for any other result.
func Verify(ctx context.Context, tx dialect.Tx, query string, args ...any) error {
	holds, err := LookUp(ctx, tx, query, args...)
	if err == nil && holds.V != 1 {
		return dialect.ErrStale
	}
	return err
}

// StaleUnlessRecorded tells why an insert under a witness has added nothing. It returns nil if the id is a
// duplicate, and otherwise [dialect.ErrStale].
func StaleUnlessRecorded(ctx context.Context, in dialect.Inbox, tx dialect.Tx, consumer, id string) error {
	fresh, err := in.Record(ctx, tx, consumer, id)
	if fresh {
		return dialect.ErrStale
	}
	return err
}

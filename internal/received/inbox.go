package received

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
)

// Names returns the consumer names under which the inbox may have a received message: [Receipts], and then those of
// a handler's record, which may replace the receipt. A search in this order misses no replacement.
//
// Only a consumer that is named as the prefix drops receipts. But a move may have changed the prefix since.
func Names(prefix, consumer string) []string {
	return slices.Compact([]string{Receipts, prefix, consumer})
}

// Has reports whether the inbox has the id under any of the names.
func Has(ctx context.Context, store dialect.Store, db dialect.DB, names []string, id uuid.UUID) (found bool, err error) {
	for i := 0; i < len(names) && !found && err == nil; i++ {
		found, err = store.Recorded(ctx, db, names[i], id.String())
	}
	return found, err
}

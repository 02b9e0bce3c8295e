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

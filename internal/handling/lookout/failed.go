package lookout

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// HasFailedRetry reports whether a retry has spent an attempt, or meets [frozen.ShowsFailure]. It may read all retries.
func HasFailedRetry(ctx context.Context, e *engine.Engine, db dialect.DB, lanes int) (bool, error) {
	if e.Has.Builtin {
		return sqlrepair.New(e.SQL(), db).HasFailedRetry(ctx, lanes)
	}
	retries := dialect.Filter{All: true, States: []string{dialect.Retry}}
	var after int64
	for {
		page, err := e.Store.Parked(ctx, db, retries, after, dialect.MaxList)
		if err != nil || len(page) == 0 {
			return false, err
		}
		if slices.ContainsFunc(page, func(p dialect.Parked) bool { return p.Attempts > 0 || frozen.ShowsFailure(p.Reason) }) {
			return true, nil
		}
		after = page[len(page)-1].Pos
	}
}

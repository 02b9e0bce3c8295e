package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Surface locks nothing unless a message is due. It then moves the due messages in one
// fenced statement. A long lock wait fails with a [dialect.Conflict].
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return 0, false, err
	}
	var due bool
	if _, err := query1(ctx, s.on(db), []any{&ok, &due}, s.sql.surfaceDue, lease.Lane, lease.Owner, lease.Epoch); err != nil || !ok || !due {
		return 0, ok && err == nil, err
	}
	ok, err = inTx(ctx, db, func(tx *sql.Tx) (held bool, err error) {
		if err := s.set(ctx, tx, surfaceSettingsSQL); err != nil {
			return false, err
		}
		if v.citus {
			moved, held, err = s.surfaceOnCitus(ctx, tx, v, lease, limit)
			return held, err
		}
		_, err = query1(ctx, tx, []any{&moved, &held}, s.sql.surface,
			lease.Lane, lease.Owner, lease.Epoch, limit, s.name("{ready}"), sqlstore.SurfacedTwice)
		return held, err
	})
	if err != nil || !ok {
		return 0, false, err
	}
	return moved, true, nil
}

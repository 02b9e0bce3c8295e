package sqlite

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var (
	_ dialect.Verifier           = (*store)(nil)
	_ optional.VerifyingRecorder = (*store)(nil)
)

// Verify implements [dialect.Verifier].
func (s *store) Verify(ctx context.Context, tx dialect.Tx, w dialect.Witness) error {
	return sqlstore.Verify(context.WithoutCancel(ctx), tx, s.sql.verify,
		w.Lease.Lane, w.Lease.Owner, w.Lease.Epoch, w.Consumer, sqlstore.JSON(w.IDs), len(w.IDs))
}

// RecordAfter implements [optional.VerifyingRecorder].
func (s *store) RecordAfter(ctx context.Context, tx dialect.Tx, w dialect.Witness, id string) (fresh bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	if len(w.IDs) != 1 { // handlers run one at a time, so that is rare
		if err := s.Verify(ctx, tx, w); err != nil {
			return false, err
		}
		return s.Record(ctx, tx, w.Consumer, id)
	}
	n, err := affected(tx.ExecContext(context.WithoutCancel(ctx), s.sql.recordAfter,
		w.Lease.Lane, w.Lease.Owner, w.Lease.Epoch, w.Consumer, w.IDs[0], id))
	if err != nil || n == 1 {
		return n == 1, err
	}
	return false, sqlstore.StaleUnlessRecorded(ctx, s, tx, w.Consumer, id)
}

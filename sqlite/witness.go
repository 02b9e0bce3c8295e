package sqlite

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

var (
	_ optional.Verifier          = (*store)(nil)
	_ optional.VerifyingRecorder = (*store)(nil)
)

// Verify implements [optional.Verifier].
func (s *store) Verify(ctx context.Context, tx dialect.Tx, w optional.Witness) error {
	return sqlstore.Verify(context.WithoutCancel(ctx), tx, s.sql.verify, witnessArgs(w)...)
}

// RecordAfter implements [optional.VerifyingRecorder].
func (s *store) RecordAfter(ctx context.Context, tx dialect.Tx, w optional.Witness, id string) (fresh bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	n, err := affected(tx.ExecContext(context.WithoutCancel(ctx), s.sql.recordAfter, append(witnessArgs(w), id)...))
	if err != nil || n == 1 {
		return n == 1, err
	}
	// If the id is no duplicate, the witness has failed.
	fresh, err = s.Record(ctx, tx, w.Consumer, id)
	if fresh {
		return false, optional.ErrStale
	}
	return false, err
}

func witnessArgs(w optional.Witness) []any {
	return []any{w.Lease.Lane, w.Lease.Owner, w.Lease.Epoch, w.Consumer, sqlstore.JSON(w.IDs), len(w.IDs)}
}

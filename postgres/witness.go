package postgres

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
)

var (
	_ dialect.Verifier           = (*store)(nil)
	_ optional.VerifyingRecorder = (*store)(nil)
)

// Verify implements [dialect.Verifier].
func (s *store) Verify(ctx context.Context, tx dialect.Tx, w dialect.Witness) error {
	n, err := exec(ctx, tx, s.sql.verify, witnessArgs(w)...)
	if err == nil && n == 0 {
		return dialect.ErrStale
	}
	return err
}

// RecordAfter implements [optional.VerifyingRecorder].
func (s *store) RecordAfter(ctx context.Context, tx dialect.Tx, w dialect.Witness, id string) (fresh bool, err error) {
	args := append(witnessArgs(w), id)
	args = boundArgs(ctx, args...)
	txID, err := lookUp(ctx, tx, toPrimary(s.sql.recordAfter), portable(args)...)
	if err != nil {
		return false, ended(ctx, err)
	}
	if !txID.Valid {
		return false, sqlstore.StaleUnlessRecorded(ctx, s, tx, w.Consumer, id)
	}
	if txID.V == 0 {
		return false, dialect.ErrStale
	}
	if asked := sqltx.AskedID(ctx); asked != nil {
		*asked = txID.V
	}
	return true, nil
}

func witnessArgs(w dialect.Witness) []any {
	return []any{w.Lease.Lane, w.Lease.Owner, w.Lease.Epoch, w.Consumer, w.IDs}
}

package sqlserver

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
	return sqlstore.Verify(ctx, tx, s.sql.verify, witnessArgs(w)...)
}

// RecordAfter implements [optional.VerifyingRecorder].
func (s *store) RecordAfter(ctx context.Context, tx dialect.Tx, w dialect.Witness, id string) (fresh bool, err error) {
	args := append(witnessArgs(w), hash(w.Consumer), hash(id), []byte(w.Consumer), []byte(id))
	err = sqlstore.Exec(ctx, tx, s.sql.recordAfter, args...)
	_, isNull := reported(err, 515)
	switch {
	case isDuplicate(err):
		return false, nil
	case isNull:
		return false, dialect.ErrStale
	}
	return err == nil, err
}

func witnessArgs(w dialect.Witness) []any {
	return []any{number(w.Lease.Lane), []byte(w.Lease.Owner), w.Lease.Epoch, asJSON(inboxEntries(w.Consumer, w.IDs)), number(len(w.IDs))}
}

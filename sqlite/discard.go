package sqlite

import (
	"context"
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

var _ dialect.ReadyDiscarder = (*store)(nil)

// FindReady implements [dialect.ReadyDiscarder].
func (s *store) FindReady(ctx context.Context, db dialect.DB, filter dialect.Filter, lane int, after int64, limit int) ([]dialect.Ref, error) {
	where, ok := s.content(filter)
	if !ok {
		return nil, nil
	}
	find := s.sql.findReady
	if len(filter.IDs) > 0 {
		find = s.sql.findReadyOfIDs
	}
	return sqlstore.Query(ctx, db, sqlstore.RefColumns, find+where.text+readyOrderSQL, slices.Concat([]any{lane, after}, where.args, []any{limit})...)
}

// DiscardReady implements [dialect.ReadyDiscarder].
func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	var n int
	err := s.write(ctx, db, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, s.sql.lockLane, lane); err != nil {
			return err
		}
		replaced, err := taken(ctx, tx, s.sql.takenReady, rows)
		if err != nil {
			return err
		}
		seqs := replaced.without(rows)
		if _, err := tx.ExecContext(ctx, s.sql.discardReady, lane, seqs); err != nil {
			return err
		}
		n, err = affected(tx.ExecContext(ctx, s.sql.deleteReady, lane, seqs))
		return err
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

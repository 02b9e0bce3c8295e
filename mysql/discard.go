package mysql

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
	f := s.filters().Ready(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.RefColumns, s.sql.findReady.With(f), f.Between([]any{lane, after}, limit)...)
}

// DiscardReady implements [dialect.ReadyDiscarder].
func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	var n int64
	err := write(ctx, db, func(tx *sql.Tx) error {
		if err := s.lockLane(ctx, tx, lane); err != nil {
			return err
		}
		for part := range slices.Chunk(rows, maxRows) {
			result, err := tx.ExecContext(ctx, s.sql.discardReady, refArgs(part, lane)...)
			if err != nil {
				return err
			}
			copied, err := result.RowsAffected()
			if err != nil {
				return err
			}
			n += copied
		}
		return execReady(ctx, tx, s.sql.deleteOne, s.sql.deleteReady, rows, lane)
	})
	if err != nil {
		return 0, err
	}
	return int(n), nil
}

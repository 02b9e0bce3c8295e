package postgres

import (
	"context"
	"database/sql"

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
	return query(ctx, s.on(db), func(r *dialect.Ref) []any { return []any{&r.Place, uuidColumn{&r.ID}} },
		s.sql.findReady.Numbered(f, "$", 3), f.After(lane, after, limit)...)
}

// DiscardReady implements [dialect.ReadyDiscarder].
func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	ids := make([]string, len(rows))
	for i := range rows {
		ids[i] = uuidText(rows[i].ID)
	}
	var n int
	_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		if err := run(ctx, tx, s.sql.lockLane, lane); err != nil {
			return false, err
		}
		return query1(ctx, tx, []any{&n}, s.sql.discardReady, lane, sqlstore.Places(rows), ids)
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

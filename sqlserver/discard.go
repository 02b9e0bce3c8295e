package sqlserver

import (
	"context"
	"database/sql"
	"fmt"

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
	return sqlstore.List(ctx, db, read, sqlstore.RefColumns, s.sql.findReady.Numbered(f, "@p", 3), f.After(number(lane), after, int64(limit))...)
}

// DiscardReady implements [dialect.ReadyDiscarder].
func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	var n int
	err := write(ctx, db, func(tx *sql.Tx) error {
		if err := s.lockLane(ctx, tx, lane); err != nil {
			return err
		}
		list := entries(rows)
		if _, err := query1(ctx, tx, []any{&n}, s.sql.countReady, list, number(lane)); err != nil {
			return err
		}
		if err := sqlstore.Exec(ctx, tx, s.sql.discardReady, list, number(lane)); err != nil {
			return err
		}
		return sqlstore.Exec(ctx, tx, s.sql.deleteReady, list, number(lane))
	})
	if isDenied(err) {
		err = fmt.Errorf("%w: `outbox schema --grants` prints what each role needs", err)
	}
	if err != nil {
		return 0, err
	}
	return n, nil
}

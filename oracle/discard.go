package oracle

import (
	"context"
	"database/sql"
	"fmt"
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
	return sqlstore.List(ctx, db, read, sqlstore.RefColumns, s.sql.findReady.with(f), f.Between([]any{lane, after}, limit)...)
}

// DiscardReady implements [dialect.ReadyDiscarder].
func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	n, err := sqlstore.ChooseAndChange(ctx, db, s.inTx, func(tx *sql.Tx) ([]dialect.Ref, error) {
		if err := s.lockLane(ctx, tx, lane); err != nil {
			return nil, err
		}
		found, err := queryList(ctx, tx, func(r *dialect.Ref) []any { return append(sqlstore.RefColumns(r), new(any)) },
			s.sql.keysOfReady, []any{lane}, rows, func(r dialect.Ref) []any { return []any{r.Place} })
		return sqlstore.ByPlace(slices.DeleteFunc(found, func(r dialect.Ref) bool { return !slices.Contains(rows, r) })), err
	}, func(tx *sql.Tx, found []dialect.Ref) error {
		if err := array(ctx, tx, s.sql.discardReady, refColumns(lane, found)...); err != nil {
			return err
		}
		return array(ctx, tx, s.sql.deleteReady, refColumns(lane, found)...)
	})
	if isDenied(err) {
		err = fmt.Errorf("%w: `outbox schema --grants` prints what each role needs", err)
	}
	return n, err
}

package sqlite

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var (
	_ dialect.Controller = (*store)(nil)
	_ dialect.Keeper     = (*store)(nil)
)

// Clock implements [dialect.Controller].
func (s *store) Clock(ctx context.Context, db dialect.DB) (now time.Time, err error) {
	err = db.QueryRowContext(ctx, s.sql.now).Scan(sqlstore.Time(&now))
	return now, err
}

// Entries implements [dialect.Controller].
func (s *store) Entries(ctx context.Context, db dialect.DB, kind string) ([]dialect.Entry, error) {
	return sqlstore.Query(ctx, db, sqlstore.EntryColumns, s.sql.entries, kind)
}

// Swap implements [dialect.Controller].
func (s *store) Swap(ctx context.Context, db dialect.DB, old int64, e dialect.Entry) (bool, error) {
	statement, args := s.sql.changeEntry, []any{e.Kind, e.Name, e.Number, e.Value, old}
	if old == 0 {
		statement, args = s.sql.insertEntry, args[:4]
	} else if e.Number == 0 {
		statement, args = s.sql.deleteEntry, []any{e.Kind, e.Name, old}
	}
	n, err := s.exec(ctx, db, statement, args...)
	return n == 1, err
}

// SwapAll implements [dialect.Keeper]. It waits as [store.Record] does.
func (s *store) SwapAll(ctx context.Context, tx *sql.Tx, swaps []dialect.Swap) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	n, err := affected(tx.ExecContext(context.WithoutCancel(ctx), s.sql.swapAll, swaps[0].Kind, sqlstore.JSON(swaps)))
	return n == len(swaps), err
}

// Shelves implements [dialect.Controller].
func (s *store) Shelves(ctx context.Context, db dialect.DB, owner string, from int) ([]dialect.LaneShelf, error) {
	return sqlstore.Query(ctx, db, sqlstore.ShelfColumns, s.sql.shelves, owner, sqlstore.ShelfStart(from))
}

// Unshelve implements [dialect.Controller].
func (s *store) Unshelve(ctx context.Context, db dialect.DB, lease dialect.Lease, shelf, limit int) (moved int, ok bool, err error) {
	ok, err = s.fenced(ctx, db, lease, func(tx *sql.Tx) (err error) {
		moved, err = affected(tx.ExecContext(ctx, s.sql.unshelve, lease.Lane, sqlstore.ShelfStart(shelf), sqlstore.ShelfStart(shelf+1), limit))
		return err
	})
	if !ok {
		return 0, false, err
	}
	return moved, true, nil
}

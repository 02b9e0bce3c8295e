package postgres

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
	_, err = query1(ctx, s.on(db), []any{sqlstore.Time(&now)}, s.sql.clock)
	return now, err
}

// Entries implements [dialect.Controller].
func (s *store) Entries(ctx context.Context, db dialect.DB, kind string) ([]dialect.Entry, error) {
	list, err := query(ctx, s.confined(db), sqlstore.EntryColumns, s.sql.entries, kind)
	return list, deniedIsMissing(err)
}

// Swap implements [dialect.Controller].
func (s *store) Swap(ctx context.Context, db dialect.DB, old int64, e dialect.Entry) (bool, error) {
	text, args := s.sql.changeEntry, []any{e.Kind, e.Name, e.Number, e.Value, old}
	if old == 0 {
		text, args = s.sql.addEntry, args[:4]
	} else if e.Number == 0 {
		text, args = s.sql.deleteEntry, []any{e.Kind, e.Name, old}
	}
	n, err := exec(ctx, s.confined(db), text, args...)
	return n == 1, deniedIsMissing(err)
}

// SwapAll implements [dialect.Keeper].
func (s *store) SwapAll(ctx context.Context, tx *sql.Tx, swaps []dialect.Swap) (bool, error) {
	n, err := exec(ctx, tx, s.sql.swapAll, boundArgs(ctx, swapArgs(swaps)...)...)
	return n == int64(len(swaps)), deniedIsMissing(err)
}

// swapArgs returns the kind, and arrays of the names, old numbers, new numbers and values.
func swapArgs(swaps []dialect.Swap) []any {
	var names, values []string
	var old, numbers []int64
	for _, swap := range swaps {
		names = append(names, swap.Name)
		old = append(old, swap.Old)
		numbers = append(numbers, swap.Number)
		values = append(values, swap.Value)
	}
	return []any{swaps[0].Kind, names, old, numbers, values}
}

// Shelves implements [dialect.Controller].
func (s *store) Shelves(ctx context.Context, db dialect.DB, owner string, from int) ([]dialect.LaneShelf, error) {
	return query(ctx, s.on(db), sqlstore.ShelfColumns, s.sql.shelves, owner, shelfStart(from))
}

// Unshelve implements [dialect.Controller]. It locks the lane first, or its statement
// would choose rows as they were before a settle that it has waited for.
func (s *store) Unshelve(ctx context.Context, db dialect.DB, lease dialect.Lease, shelf, limit int) (moved int, ok bool, err error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return 0, false, err
	}
	ok, err = inTx(ctx, db, func(tx *sql.Tx) (held bool, err error) {
		err = s.set(ctx, tx, s.sql.unshelveSettings)
		if err == nil {
			err = run(ctx, tx, s.sql.lockLane, lease.Lane)
		}
		if err == nil {
			_, err = query1(ctx, tx, []any{&moved, &held}, v.sql.unshelve,
				lease.Lane, lease.Owner, lease.Epoch, limit, shelfStart(shelf), shelfStart(shelf+1))
		}
		return held, err
	})
	if !ok {
		return 0, false, err
	}
	return moved, true, nil
}

// shelfStart returns the start of a shelf, in seconds since 1970.
func shelfStart(shelf int) int64 { return sqlstore.ShelfStart(shelf) / 1e6 }

package oracle

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var (
	_ dialect.Controller = (*store)(nil)
	_ dialect.Keeper     = (*store)(nil)
)

// Clock implements [dialect.Controller].
func (s *store) Clock(ctx context.Context, db dialect.DB) (at time.Time, err error) {
	err = sqlstore.Row(ctx, db, read, []any{sqlstore.Time(&at)}, s.sql.clock)
	return at, err
}

// Entries implements [dialect.Controller].
func (s *store) Entries(ctx context.Context, db dialect.DB, kind string) (list []dialect.Entry, err error) {
	columns := func(e *dialect.Entry) []any {
		e.Kind = kind
		return []any{textColumn{&e.Name}, &e.Number, textColumn{&e.Value}}
	}
	list, err = sqlstore.ListInPlace(ctx, db, read, s.placed, columns, func(own *store) string { return own.sql.entries }, raw(kind))
	return list, ungranted(err)
}

// Swap implements [dialect.Controller]. It locks an entry before it changes it, because a write would wait without limit.
func (s *store) Swap(ctx context.Context, db dialect.DB, old int64, e dialect.Entry) (bool, error) {
	kind, name := raw(e.Kind), raw(e.Name)
	ok, err := s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		own, err := s.placed(ctx, tx)
		if err != nil {
			return false, err
		}
		if old == 0 {
			return true, sqlstore.Exec(ctx, tx, own.sql.addEntry, e.Number, raw(e.Value), kind, name)
		}
		found, err := sqlstore.QueryRow(ctx, tx, []any{new(int64)}, own.sql.lockEntry, kind, name, old)
		switch {
		case !found:
			return false, err
		case e.Number == 0:
			return true, sqlstore.Exec(ctx, tx, own.sql.deleteEntry, kind, name)
		}
		return true, sqlstore.Exec(ctx, tx, own.sql.setEntry, e.Number, raw(e.Value), kind, name)
	})
	if isDuplicate(err) {
		return false, nil
	}
	return ok, ungranted(err)
}

// errUngranted is a [dialect.Missing] error.
var errUngranted = errors.New("the user may not use the table of controls: run the output of `outbox schema --grants`")

// ungranted marks the error of a user who has some privileges on the table of controls, but not all.
func ungranted(err error) error {
	if isDenied(err) {
		return fmt.Errorf("%w: %w", errUngranted, err)
	}
	return err
}

// noControls reports whether err may mean that the table of controls is missing or denied.
func noControls(err error) bool { return engine{}.Classify(ungranted(err)) == dialect.Missing }

// SwapAll implements [dialect.Keeper]. The caller has read or added the entries, so the store knows their schema.
// As in [store.Record], only ctx bounds the wait for another transaction.
func (s *store) SwapAll(ctx context.Context, tx *sql.Tx, swaps []dialect.Swap) (bool, error) {
	var names, values [][]byte
	var old, numbers []int64
	for _, swap := range swaps {
		names = append(names, raw(swap.Name))
		old = append(old, swap.Old)
		numbers = append(numbers, swap.Number)
		values = append(values, raw(swap.Value))
	}
	columns := []any{numbers, values, repeat(raw(swaps[0].Kind), len(swaps)), names, old}
	own := cmp.Or(s.own.Load(), s)
	result, err := tx.ExecContext(ctx, own.sql.swapAll, arrayArgs(columns, 0, len(swaps))...)
	if err != nil {
		return false, ungranted(err)
	}
	changed, err := result.RowsAffected()
	return changed == int64(len(swaps)), err
}

// Shelves implements [dialect.Controller].
func (s *store) Shelves(ctx context.Context, db dialect.DB, owner string, from int) ([]dialect.LaneShelf, error) {
	return sqlstore.List(ctx, db, read, sqlstore.ShelfColumns, s.sql.shelves, raw(owner), sqlstore.ShelfStart(from))
}

// Unshelve implements [dialect.Controller].
func (s *store) Unshelve(ctx context.Context, db dialect.DB, lease dialect.Lease, shelf, limit int) (moved int, ok bool, err error) {
	ok, err = s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		rows, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.shelved,
			lease.Lane, sqlstore.ShelfStart(shelf), sqlstore.ShelfStart(shelf+1), limit)
		if err != nil {
			return err
		}
		moved = len(rows)
		return array(ctx, tx, s.sql.requeueWaiting, rows)
	})
	if !ok {
		return 0, false, err
	}
	return moved, true, nil
}

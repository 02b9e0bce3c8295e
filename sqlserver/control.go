package sqlserver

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
func (s *store) Clock(ctx context.Context, db dialect.DB) (t time.Time, err error) {
	err = sqlstore.Row(ctx, db, read, []any{sqlstore.Time(&t)}, s.sql.clock)
	return t, err
}

// Entries implements [dialect.Controller].
func (s *store) Entries(ctx context.Context, db dialect.DB, kind string) ([]dialect.Entry, error) {
	list, err := sqlstore.ListInPlace(ctx, db, read, s.placed, sqlstore.EntryColumns, func(own *store) string { return own.sql.controls }, []byte(kind))
	return list, markDenied(err)
}

// Swap implements [dialect.Controller].
func (s *store) Swap(ctx context.Context, db dialect.DB, old int64, e dialect.Entry) (bool, error) {
	ok, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		own, err := s.placed(ctx, tx)
		if err != nil {
			return false, err
		}
		kind, name := []byte(e.Kind), []byte(e.Name)
		if old == 0 {
			err := sqlstore.Exec(ctx, tx, own.sql.addEntry, kind, name, e.Number, []byte(e.Value))
			if isDuplicate(err) {
				return false, nil
			}
			return true, err
		}
		found, err := sqlstore.QueryRow(ctx, tx, []any{new(int64)}, own.sql.lockEntry, kind, name, old)
		switch {
		case !found:
			return false, err
		case e.Number == 0:
			return true, sqlstore.Exec(ctx, tx, own.sql.deleteEntry, kind, name)
		}
		return true, sqlstore.Exec(ctx, tx, own.sql.changeEntry, kind, name, e.Number, []byte(e.Value))
	})
	return ok, markDenied(err)
}

// errNoControls is a [dialect.Missing] error.
var errNoControls = errors.New("this user may not use the table of controls: run the output of `outbox schema --grants`")

// markDenied wraps a lack of rights in errNoControls.
func markDenied(err error) error {
	if isDenied(err) {
		return fmt.Errorf("%w: %w", errNoControls, err)
	}
	return err
}

// lacksControls reports whether err may come from a table of controls that is missing or denied.
func lacksControls(err error) bool { return New().Classify(markDenied(err)) == dialect.Missing }

// A swapRow is a swap in a list; see swapList.
type swapRow struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Old    int64  `json:"old"`
	Number int64  `json:"number"`
	Value  string `json:"value"`
}

// SwapAll implements [dialect.Keeper]. The caller has read or added the entries, so the store knows their schema.
func (s *store) SwapAll(ctx context.Context, tx *sql.Tx, swaps []dialect.Swap) (bool, error) {
	list := make([]swapRow, len(swaps))
	for i, swap := range swaps {
		list[i] = swapRow{Kind: sqlstore.Hex(swap.Kind), Name: sqlstore.Hex(swap.Name), Old: swap.Old, Number: swap.Number, Value: sqlstore.Hex(swap.Value)}
	}
	own := cmp.Or(s.own.Load(), s)
	var changed int64
	err := sqlstore.Exec(ctx, tx, own.sql.swapAll, asJSON(list), sql.Named("p2", sql.Out{Dest: &changed}))
	if err != nil {
		return false, markDenied(err)
	}
	return changed == int64(len(swaps)), nil
}

// Shelves implements [dialect.Controller].
func (s *store) Shelves(ctx context.Context, db dialect.DB, owner string, from int) ([]dialect.LaneShelf, error) {
	return sqlstore.List(ctx, db, read, sqlstore.ShelfColumns, s.sql.shelves, []byte(owner), sqlstore.ShelfStart(from))
}

// Unshelve implements [dialect.Controller].
func (s *store) Unshelve(ctx context.Context, db dialect.DB, lease dialect.Lease, shelf, limit int) (moved int, ok bool, err error) {
	var rows []dialect.Ref
	ok, err = s.fenced(ctx, db, lease, func(tx *sql.Tx) (err error) {
		rows, err = sqlstore.Query(ctx, tx, sqlstore.RefColumns, s.sql.chooseShelved, number(lease.Lane), sqlstore.ShelfStart(shelf), sqlstore.ShelfStart(shelf+1), int64(limit))
		if err != nil || len(rows) == 0 {
			return err
		}
		return sqlstore.Exec(ctx, tx, s.sql.requeueWaiting, entries(lease.Lane, rows))
	})
	if !ok {
		return 0, false, err
	}
	return len(rows), true, nil
}

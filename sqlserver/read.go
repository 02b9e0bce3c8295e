package sqlserver

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// choice is a ready row as Ready chooses it.
type choice struct {
	dialect.Ref
	key              sql.Null[int64]
	headers, payload int64
}

func choiceColumns(c *choice) []any {
	return []any{&c.Place, sqlstore.ID(&c.ID), &c.key, &c.headers, &c.payload}
}

// Ready finds the rows' sizes and the blocked keys, and then reads the rows
// that fit limit. See boundReadySQL and locking.go for the reasons.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		choices, err := s.chooseAndLock(ctx, tx, lane, after, limit)
		if err != nil || len(choices) == 0 {
			return err
		}
		blocked, err := s.blocked(ctx, tx, lane, choices)
		if err != nil {
			return err
		}
		type blockedEntry struct {
			entry
			Blocked int `json:"b"`
		}
		var list []blockedEntry
		for b := sqlstore.NewBudget(limit); len(list) < len(choices) && b.Left(); {
			c := choices[len(list)]
			e := blockedEntry{entry: entryOf(len(list), lane, c.Ref)}
			if c.key.Valid && blocked[c.key.V] {
				e.Blocked = 1
				b.Spend(c.headers)
			} else {
				b.Spend(c.headers + c.payload)
			}
			list = append(list, e)
		}
		rows, err = sqlstore.Query(ctx, tx, sqlstore.RowColumns, s.sql.ready, asJSON(list))
		return err
	})
	return rows, err
}

// chooseAndLock chooses the rows of Ready. If there are any, the lane's row is locked afterwards.
func (s *store) chooseAndLock(ctx context.Context, tx *sql.Tx, lane int, after int64, limit dialect.Limit) ([]choice, error) {
	snapshots, err := s.loadSnapshots(ctx, tx)
	if err != nil {
		return nil, err
	}
	if !snapshots {
		if err := s.lockToRead(ctx, tx, lane); err != nil {
			return nil, err
		}
		return s.chooseUnlocked(ctx, tx, lane, after, limit)
	}
	choices, err := s.chooseReady(ctx, tx, lane, after, limit)
	if err != nil || len(choices) == 0 {
		return nil, err
	}
	return choices, s.lockToRead(ctx, tx, lane)
}

// chooseReady returns the first ready rows whose keys are not in limit.Except.
func (s *store) chooseReady(ctx context.Context, tx *sql.Tx, lane int, after int64, limit dialect.Limit) ([]choice, error) {
	choose, examined := s.sql.chooseReady, int64(limit.Rows)
	var args []any
	if len(limit.Except) > 0 {
		choose, args = s.sql.chooseExcept, []any{keyEntries(limit.Except)}
		examined += dialect.MaxExcepted
	}
	var last sql.Null[int64]
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&last}, s.sql.boundReady, number(lane), after, examined); err != nil || !last.Valid {
		return nil, err
	}
	return sqlstore.Query(ctx, tx, choiceColumns, choose, append(args, number(lane), after, last.V, int64(limit.Rows))...)
}

// blocked returns the rows' blocked keys. The caller holds the lane row's lock.
func (s *store) blocked(ctx context.Context, tx *sql.Tx, lane int, choices []choice) (map[int64]bool, error) {
	var keys []int64
	for _, c := range choices {
		if c.key.Valid {
			keys = append(keys, c.key.V)
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	list, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.blocked, unknownHeads(lane, keys))
	blocked := make(map[int64]bool, len(list))
	for _, key := range list {
		blocked[key] = true
	}
	return blocked, err
}

func dueColumns(p *sqlstore.Due) []any {
	return []any{&p.Place, sqlstore.ID(&p.ID), &p.Seq, &p.Key, &p.Size, &p.Followed}
}

// Due reads heads and their held rows under the lane row's lock. Otherwise a concurrent
// discard could promote the next row, and the result would miss it.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		if err := s.lockToRead(ctx, tx, lane); err != nil {
			return err
		}
		heads, err := sqlstore.DueHeads(limit, func(n int) ([]sqlstore.Due, error) {
			if len(limit.Paused)+len(limit.PausedTypes) > 0 {
				return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueUnpaused, pausedEntries(limit), number(lane), int64(n))
			}
			return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeads, number(lane), int64(n))
		})
		if err != nil {
			return err
		}
		heads, err = sqlstore.AddShelved(heads, limit, func(shelf, n int) ([]sqlstore.Due, error) {
			return sqlstore.Query(ctx, tx, dueColumns, s.sql.shelfHeads, number(lane), sqlstore.ShelfStart(shelf), sqlstore.ShelfStart(shelf+1), int64(n))
		})
		if err != nil || len(heads) == 0 {
			return err
		}
		runs, err := sqlstore.ChooseDue(heads, limit, func(heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
			return s.heldAfter(ctx, tx, lane, heads, each)
		})
		if err != nil {
			return err
		}
		rows, err = sqlstore.Query(ctx, tx, func(r *dialect.Row) []any {
			return append(sqlstore.RowColumns(r), sqlstore.Duration(&r.Overdue), &r.LastReason)
		}, s.sql.readParked, entries(lane, sqlstore.DueRefs(runs)))
		return err
	})
	return rows, err
}

// heldAfter is a [sqlstore.HeldReader].
func (s *store) heldAfter(ctx context.Context, tx *sql.Tx, lane int, heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
	list := make([]headEntry, len(heads))
	for i, head := range heads {
		list[i] = headOf(lane, head.Key.V, head.Seq)
	}
	return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeld, asJSON(list), int64(each))
}

// lockToRead locks the lane's row before messages are read. It refuses a secondary replica, which ignores the lock and
// may still show published messages. Inspect cannot rule that out, because it sees only one connection.
func (s *store) lockToRead(ctx context.Context, tx *sql.Tx, lane int) error {
	var updateability string
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&updateability}, s.sql.updateability); err != nil {
		return err
	}
	if updateability == readOnly {
		return errSecondary
	}
	return s.lockLane(ctx, tx, lane)
}

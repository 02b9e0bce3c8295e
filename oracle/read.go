package oracle

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Ready finds the last seq that fits limit and reads up to it. Rows committed between the
// two queries are included, so it applies the limit again.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, err error) {
	except := exceptKeys(limit.Except)
	choose, args := s.sql.chooseReady, []any{lane, after, limit.Rows}
	if len(limit.Except) > 0 {
		choose = s.sql.chooseExcept.with(&except)
		args = except.Between([]any{lane, after, limit.Rows + dialect.MaxExcepted, lane, after}, limit.Rows)
	}
	err = s.readCurrent(ctx, db, func(tx *sql.Tx) error {
		type choice struct{ seq, size int64 }
		choices, err := sqlstore.Query(ctx, tx, func(c *choice) []any { return []any{&c.seq, &c.size} }, choose, args...)
		if err != nil || len(choices) == 0 {
			return err
		}
		b := sqlstore.NewBudget(limit)
		last := after
		for i := 0; i < len(choices) && b.Left(); i++ {
			last = choices[i].seq
			b.Spend(choices[i].size)
		}
		rows, err = sqlstore.Query(ctx, tx, readyOf, s.sql.ready.with(&except), except.Between([]any{lane, after, last})...)
		return err
	})
	if err != nil {
		return nil, err
	}
	b := sqlstore.NewBudget(limit)
	for i := range rows {
		if !b.Left() {
			return rows[:i], nil
		}
		b.Spend(sqlstore.Size(&rows[i]))
	}
	return rows, nil
}

// exceptKeys returns the conditions that leave out the ready rows of these keys.
func exceptKeys(hashes []int64) sqlstore.Where {
	return notIn("(r.key_hash IS NULL OR r.key_hash NOT IN (%s))", hashes)
}

// exceptPaused returns the conditions that leave out the parked rows of paused topics and types. It
// drops entries with an empty text: that would be NULL, and NOT IN would then match no row.
func exceptPaused(limit dialect.Limit) sqlstore.Where {
	var topics [][]byte
	for _, topic := range limit.Paused {
		if topic != "" {
			topics = append(topics, raw(topic))
		}
	}
	w := notIn("p.topic NOT IN (%s)", topics)
	types := slices.DeleteFunc(slices.Clone(limit.PausedTypes), func(t dialect.TopicType) bool { return t.Topic == "" || t.Type == "" })
	for part := range slices.Chunk(types, mostInList/2) {
		var args []any
		for i := range padded(len(part)) {
			t := part[min(i, len(part)-1)]
			args = append(args, raw(t.Topic), raw(t.Type))
		}
		w.Add("(p.topic, p.type) NOT IN ("+sqlstore.Pairs(len(args)/2)+")", args...)
	}
	return w
}

// notIn splits values into lists and returns one condition per list. In format, %s stands for the list.
func notIn[T any](format string, values []T) (w sqlstore.Where) {
	for part := range slices.Chunk(values, mostInList) {
		args := make([]any, padded(len(part)))
		for i := range args {
			args[i] = part[min(i, len(part)-1)]
		}
		w.Add(fmt.Sprintf(format, sqlstore.Marks(len(args))), args...)
	}
	return w
}

func dueColumns(p *sqlstore.Due) []any { return []any{&p.Place, &p.Seq, &p.Key, &p.Size, &p.Followed} }

// Due chooses heads and their held rows, then reads them in one statement. It leaves a key
// for a later call if its head changed meanwhile: after an operator's discard or requeue,
// the chosen rows may lack the new head.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = s.readCurrent(ctx, db, func(tx *sql.Tx) error {
		chosen, err := s.chooseDue(ctx, tx, lane, limit)
		if err != nil {
			return err
		}
		list := sqlstore.Places(sqlstore.DueRefs(chosen))
		found, err := queryList(ctx, tx, parkedOf, s.sql.readParked, nil, list, numberTuple)
		if err != nil {
			return err
		}
		byPos := make(map[int64]*dialect.Parked, len(found))
		for i := range found {
			byPos[found[i].Pos] = &found[i]
		}
		for _, run := range chosen {
			if head := byPos[run[0].Place]; head == nil || head.State != dialect.Retry {
				continue
			}
			for _, p := range run {
				if parked := byPos[p.Place]; parked != nil {
					parked.Overdue, parked.LastReason = max(0, -parked.DueIn.V), parked.Reason
					rows = append(rows, parked.Row)
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}

// chooseDue chooses the rows for Due, grouped by key.
func (s *store) chooseDue(ctx context.Context, tx *sql.Tx, lane int, limit dialect.Limit) (chosen [][]sqlstore.Due, err error) {
	paused := exceptPaused(limit)
	heads, err := sqlstore.DueHeads(limit, func(n int) ([]sqlstore.Due, error) {
		return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeads.with(&paused), paused.Between([]any{lane}, n)...)
	})
	if err != nil {
		return nil, err
	}
	heads, err = sqlstore.AddShelved(heads, limit, func(shelf, n int) ([]sqlstore.Due, error) {
		return sqlstore.Query(ctx, tx, dueColumns, s.sql.shelfHeads, lane, sqlstore.ShelfStart(shelf), sqlstore.ShelfStart(shelf+1), n)
	})
	if err != nil {
		return nil, err
	}
	return sqlstore.ChooseDue(heads, limit, func(heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
		return s.heldAfter(ctx, tx, lane, heads, each)
	})
}

// heldAfter is a [sqlstore.HeldReader]. The unused parts of its last statement ask for no rows.
func (s *store) heldAfter(ctx context.Context, tx *sql.Tx, lane int, heads []sqlstore.Due, each int) (held []sqlstore.Due, err error) {
	for part := range slices.Chunk(heads, heldKeys) {
		var args []any
		for i := range heldKeys {
			head := part[min(i, len(part)-1)]
			rows := each
			if i >= len(part) {
				rows = 0
			}
			args = append(args, lane, head.Key.V, lane, head.Key.V, head.Seq, rows)
		}
		more, err := sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeld, args...)
		if err != nil {
			return nil, err
		}
		held = append(held, more...)
	}
	return held, nil
}

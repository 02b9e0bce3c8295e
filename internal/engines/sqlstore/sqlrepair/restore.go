package sqlrepair

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// statementRows is the most done rows that one statement names.
const statementRows = 128

// Hold parks some ready rows of a lane, each in its place in its key. It skips rows that are gone.
func (t *Tables) Hold(ctx context.Context, lane int, rows []Row) error {
	var seqs, keys []int64
	for i := range rows {
		seqs = append(seqs, rows[i].Seq)
		keys = append(keys, rows[i].KeyHash)
	}
	b := t.binds()
	where := " WHERE " + b.in(lane, "seq", seqs)
	// With old statistics, a server may search by the lane alone.
	where += " AND seq >= " + b.value(slices.Min(seqs)) + " AND seq <= " + b.value(slices.Max(seqs))
	return t.inLane(ctx, lane, func(tx *sql.Tx) error {
		err := t.park(ctx, tx, "seq, replay, "+t.e.HeldColumns, "seq, replay, "+t.e.HeldValues, t.from(dialect.ReadyTable)+where, b)
		if err != nil {
			return err
		}
		if err := sqlstore.Exec(ctx, tx, t.e.Expand("DELETE FROM {ready}"+where), b.args...); err != nil {
			return err
		}
		return t.e.Promote(ctx, tx, lane, keys)
	})
}

// Restore parks discarded rows of a lane again, marks them as recovered, and returns their number. A row with a due time
// becomes scheduled. Any other must have a key and a seq, and returns to that place. Restore skips rows that are
// purged, erased or recovered.
//
// The old seq keeps a key in order across several undos, which a new one would not. The row is parked because its old
// seq may lie below a floor of the ready table.
func (t *Tables) Restore(ctx context.Context, lane int, rows []Row) (int, error) {
	var left []Row
	err := t.inLane(ctx, lane, func(tx *sql.Tx) (err error) {
		left, err = t.unrecovered(ctx, tx, rows)
		if err != nil {
			return err
		}
		// The mark comes first, because it locks the rows against a purge or an erasure.
		if err := t.mark(ctx, tx, left); err != nil {
			return err
		}
		for _, part := range group(left, func(r Row) bool { return r.Due != 0 }) {
			if err := t.restore(ctx, tx, part); err != nil {
				return err
			}
		}
		var keys []int64
		for i := range left {
			if left[i].Due == 0 {
				keys = append(keys, left[i].KeyHash)
			}
		}
		return t.e.Promote(ctx, tx, lane, keys)
	})
	if err != nil {
		return 0, err
	}
	return len(left), nil
}

// MarkRecovered marks discarded rows as recovered.
func (t *Tables) MarkRecovered(ctx context.Context, rows []Row) error {
	return t.e.Write(ctx, t.db, func(tx *sql.Tx) error { return t.mark(ctx, tx, rows) })
}

// unrecovered returns those of the done rows that can still be recovered, in the same order.
func (t *Tables) unrecovered(ctx context.Context, tx *sql.Tx, rows []Row) ([]Row, error) {
	open := make(map[[16]byte]bool)
	for part := range slices.Chunk(rows, statementRows) {
		b := t.binds()
		found, err := t.rows(ctx, tx, dialect.DoneTable, t.hinted(dialect.DoneTable, false)+" WHERE "+b.done(part), b, statementRows)
		if err != nil {
			return nil, err
		}
		for i := range found {
			open[found[i].ID] = !found[i].Recovered
		}
	}
	return slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return !open[r.ID] }), nil
}

func (t *Tables) mark(ctx context.Context, tx *sql.Tx, rows []Row) error {
	for _, part := range group(rows, func(r Row) string { return r.Unmarked }) {
		b := t.binds()
		update := "UPDATE {done}" + t.hint(dialect.DoneTable, false)
		update += " SET reason = " + b.text(frozen.RecoveredReason(part[0].Unmarked)) + " WHERE " + b.done(part)
		if err := sqlstore.Exec(ctx, tx, t.e.Expand(update), b.args...); err != nil {
			return err
		}
	}
	return nil
}

// restore copies done rows to the parked table. Either all of them have a due time, or none.
func (t *Tables) restore(ctx context.Context, tx *sql.Tx, rows []Row) error {
	replay := "1 + (SELECT MAX(o.replay) FROM {done} " + t.e.As + "o" + t.hint(dialect.DoneTable, true) + " WHERE o.id = d.id)"
	insert := func(b *binds, columns, values string) error {
		rest := t.hinted(dialect.DoneTable, false) + " WHERE " + b.done(rows) + " ORDER BY d.seq, d.pos"
		return t.park(ctx, tx, "replay, "+columns, replay+", "+values, rest, b)
	}
	if rows[0].Due != 0 {
		b := t.binds()
		due := func(r Row) string { return "WHEN " + b.value(r.Pos) + " THEN " + t.e.FarTime(b.value(r.Due)) }
		return insert(b, "available_at", "CASE d.pos "+join(rows, " ", due)+" END")
	}
	return insert(t.binds(), "seq, "+t.e.HeldColumns, "seq, "+t.e.HeldValues)
}

// park copies the content of some rows to the parked table, and sets further columns.
func (t *Tables) park(ctx context.Context, tx *sql.Tx, columns, values, rest string, b *binds) error {
	setByCaller := func(column string) bool { return column == "seq" || column == "replay" }
	copied := slices.DeleteFunc(strings.Split(t.e.Content, ", "), setByCaller)
	content := strings.Join(copied, ", ")
	columns = content + ", " + columns
	source := "SELECT " + content + ", " + values + rest
	if t.e.Source != nil {
		source = t.e.Source(columns, source)
	}
	insert := "INSERT INTO {parked} (" + columns + ") " + source
	return sqlstore.Exec(ctx, tx, t.e.Expand(insert), b.args...)
}

// inLane runs do in a transaction that holds the lane row's lock.
func (t *Tables) inLane(ctx context.Context, lane int, do func(*sql.Tx) error) error {
	return t.e.Write(ctx, t.db, func(tx *sql.Tx) error {
		if err := t.e.LockLane(ctx, tx, lane); err != nil {
			return err
		}
		return do(tx)
	})
}

// group splits rows into parts that have the same value and fit into a statement.
func group[V comparable](rows []Row, value func(Row) V) (parts [][]Row) {
	open := make(map[V]int)
	for _, r := range rows {
		i, ok := open[value(r)]
		if !ok || len(parts[i]) == statementRows {
			i = len(parts)
			open[value(r)] = i
			parts = append(parts, nil)
		}
		parts[i] = append(parts[i], r)
	}
	return parts
}

package sqlrepair

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// The statements of this file and of poll.go need an index on done's pos. Where one must not use that index, it has "pos + 0".

// A Place is the primary key of a done row. At is in Unix microseconds. The zero Place comes before all rows.
type Place struct {
	Pos int64 `json:"pos"`
	At  int64 `json:"at"`
}

// A LanePlace is a done row's place and lane.
type LanePlace struct {
	Place
	Lane int
}

// After returns the first done rows above pos, in the order of pos.
func (t *Tables) After(ctx context.Context, pos int64, limit int) ([]LanePlace, error) {
	b := t.binds()
	return t.places(ctx, " WHERE d.pos > "+b.value(pos)+" ORDER BY d.pos", b, limit)
}

// Through returns the last done row at or below pos, or the zero Place.
func (t *Tables) Through(ctx context.Context, pos int64) (Place, error) {
	b := t.binds()
	rows, err := t.places(ctx, " WHERE d.pos <= "+b.value(pos)+" ORDER BY d.pos DESC", b, 1)
	if len(rows) == 0 {
		return Place{}, err
	}
	return rows[0].Place, nil
}

func (t *Tables) places(ctx context.Context, rest string, b *binds, limit int) ([]LanePlace, error) {
	query := t.limited("d.pos, "+t.e.Micros("d.done_at")+", d.lane FROM {done} d"+rest, limit)
	into := func(p *LanePlace) []any { return []any{&p.Pos, &p.At, &p.Lane} }
	return sqlstore.List(ctx, t.db, t.e.Ordered, into, t.e.Expand(query), b.args...)
}

// CountAfter counts the done rows above pos, up to limit.
func (t *Tables) CountAfter(ctx context.Context, pos int64, limit int) (int64, error) {
	b := t.binds()
	rows := t.limited("d.pos FROM {done} d WHERE d.pos > "+b.value(pos)+" ORDER BY d.pos", limit)
	return t.number(ctx, t.e.Ordered, "SELECT COUNT(*) FROM ("+rows+") c", b)
}

// CountBefore counts the done rows before a place, in the order of the primary key, up to limit.
func (t *Tables) CountBefore(ctx context.Context, end Place, limit int) (int64, error) {
	b := t.binds()
	rows := t.limited("d.pos FROM {done} d WHERE d.done_at <= "+b.time(end.At)+
		" AND (d.done_at < "+b.time(end.At)+" OR d.pos + 0 < "+b.value(end.Pos)+") ORDER BY d.done_at", limit)
	return t.number(ctx, t.e.Ordered, "SELECT COUNT(*) FROM ("+rows+") c", b)
}

// LowestSince returns the lowest pos of the rows that were settled at or after a time, or 0. It reads their index entries.
func (t *Tables) LowestSince(ctx context.Context, since int64) (int64, error) {
	b := t.binds()
	return t.number(ctx, t.e.Read, "SELECT MIN(d.pos + 0) FROM {done} d WHERE d.done_at >= "+b.time(since), b)
}

// HighestBefore returns the row with the highest pos of those that were settled before a time, or the zero Place. It reads their index entries.
func (t *Tables) HighestBefore(ctx context.Context, before int64) (Place, error) {
	b := t.binds()
	pos, err := t.number(ctx, t.e.Read, "SELECT MAX(d.pos + 0) FROM {done} d WHERE d.done_at < "+b.time(before), b)
	if err != nil || pos == 0 {
		return Place{}, err
	}
	return t.Through(ctx, pos)
}

// RepeatedPos returns a pos that several done rows have, or 0. It reads the whole index.
func (t *Tables) RepeatedPos(ctx context.Context) (int64, error) {
	return t.number(ctx, t.e.Read, "SELECT MAX(r.pos) FROM (SELECT d.pos FROM {done} d GROUP BY d.pos HAVING COUNT(*) > 1) r", t.binds())
}

// LastPos returns the highest pos in the done table, or 0. It is only a hint; see [dialect.SQL.LastPos].
func (t *Tables) LastPos(ctx context.Context) (int64, error) {
	if t.e.LastPos != nil {
		return t.e.LastPos(ctx, t.db)
	}
	return t.number(ctx, t.e.Read, "SELECT MAX(d.pos) FROM {done} d", t.binds())
}

// number returns the result of a query for one number, or 0 for NULL.
func (t *Tables) number(ctx context.Context, read sqlstore.Reader, query string, b *binds) (int64, error) {
	var n sql.NullInt64
	err := sqlstore.Row(ctx, t.db, read, []any{&n}, t.e.Expand(query), b.args...)
	return n.Int64, err
}

// DeleteDone deletes the done rows from a time through a row, in the order of the primary key. It leaves those above highest.
func (t *Tables) DeleteDone(ctx context.Context, from int64, last Place, highest int64) error {
	b := t.binds()
	return t.exec(ctx, "DELETE FROM {done} WHERE done_at >= "+b.time(from)+" AND done_at <= "+b.time(last.At)+
		" AND (done_at < "+b.time(last.At)+" OR pos + 0 <= "+b.value(last.Pos)+") AND pos + 0 <= "+b.value(highest), b)
}

// DeleteReport deletes a row of the table of receivers.
func (t *Tables) DeleteReport(ctx context.Context, owner string) error {
	b := t.binds()
	return t.exec(ctx, "DELETE FROM {receiver} WHERE owner = "+b.text(owner), b)
}

func (t *Tables) exec(ctx context.Context, statement string, b *binds) error {
	return t.e.Write(ctx, t.db, func(tx *sql.Tx) error { return sqlstore.Exec(ctx, tx, t.e.Expand(statement), b.args...) })
}

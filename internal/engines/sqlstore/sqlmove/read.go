package sqlmove

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Marks implements [dialect.Move].
func (m *Move) Marks(ctx context.Context) (marks dialect.Marks, err error) {
	highest := "SELECT MAX(seq) FROM {ready}"
	if m.e.AnyLane != "" {
		highest = m.e.overLanes("MAX", "ORDER BY t.seq DESC")
	}
	text := "SELECT " + m.e.Micros(m.e.Now) + ", (" + highest + "), (SELECT MAX(pos) FROM {parked}) FROM {meta}"
	err = m.get(ctx, statement{text: text}, &marks.Now, orZero{&marks.Seq}, orZero{&marks.Pos})
	return marks, err
}

// overLanes returns a query that picks one ready seq from each lane and aggregates them.
func (e *Engine) overLanes(aggregate, which string) string {
	return "SELECT " + aggregate + "(e.edge) FROM (SELECT (" + e.limit("t.seq FROM {ready} t WHERE t.lane = l.lane "+which, 1) + ") AS edge FROM {lane} l) e"
}

// from returns the FROM and WHERE clauses for a span.
func (e *Engine) from(span dialect.Span) (s statement) {
	s.text = " FROM " + placeholder(span.Table) + " t" + e.Hints[span.Table] + " WHERE 1 = 1"
	if span.From != 0 {
		e.and(&s, e.order(span.Table)[0], ">=", span.From)
	}
	if span.Before != 0 {
		e.and(&s, e.order(span.Table)[0], "<", span.Before)
	}
	return s
}

func (e *Engine) and(s *statement, c Column, operator string, value any) {
	s.text += " AND t." + e.name(c) + " " + operator + " " + e.bind(s, c, value)
}

// Count implements [dialect.Move].
func (m *Move) Count(ctx context.Context, span dialect.Span) (n int64, err error) {
	s := m.e.from(span)
	s.text = "SELECT COUNT(*)" + s.text
	err = m.get(ctx, s, &n)
	return n, err
}

// Read implements [dialect.Move].
func (m *Move) Read(ctx context.Context, span dialect.Span, after *dialect.Record, limit dialect.Limit) (records []dialect.Record, err error) {
	err = m.e.Read(ctx, m.db, func(tx *sql.Tx) error {
		ranges := m.e.ranges(span, after)
		if span.Table == dialect.ReadyTable && m.e.AnyLane != "" {
			ranges, err = m.e.window(ctx, tx, span, after, limit.Rows)
			if err != nil {
				return err
			}
		}
		budget := sqlstore.NewBudget(limit)
		for i := 0; i < len(ranges) && budget.Left(); i++ {
			more, err := m.e.page(ctx, tx, span.Table, ranges[i], budget)
			if err != nil {
				return err
			}
			records = append(records, more...)
		}
		return nil
	})
	return records, err
}

// ranges returns the index ranges that follow a record, in order. For an order of a and b,
// these are "a = ? AND b > ?" and "a > ?". Not every server can seek to a comparison of rows.
func (e *Engine) ranges(span dialect.Span, after *record) (list []statement) {
	if after == nil {
		return []statement{e.from(span)}
	}
	span.From = 0 // a server might seek to the lower of two bounds
	order := e.order(span.Table)
	for n, last := range slices.Backward(order) {
		s := e.from(span)
		for _, c := range order[:n] {
			e.and(&s, c, "=", c.arg(after))
		}
		e.and(&s, last, ">", last.arg(after))
		list = append(list, s)
	}
	return list
}

// window returns a range of the ready table that holds the next row and is small enough to sort.
func (e *Engine) window(ctx context.Context, tx *sql.Tx, span dialect.Span, after *record, rows int) ([]statement, error) {
	if after != nil {
		span.From = after.Seq + 1
	}
	var s statement
	var next sql.NullInt64
	s.text = e.overLanes("MIN", "AND t.seq >= "+e.bind(&s, seq, span.From)+" ORDER BY t.seq")
	if err := e.scan(ctx, tx, s, &next); err != nil || !next.Valid {
		return nil, err
	}
	if end := next.Int64 + int64(rows); span.Before == 0 || end < span.Before {
		span.Before = end
	}
	s = e.from(span)
	s.text += " AND " + e.AnyLane
	return []statement{s}, nil
}

// page reads as much of a range as the budget allows.
func (e *Engine) page(ctx context.Context, tx *sql.Tx, table dialect.Table, from statement, budget *sqlstore.Budget) ([]record, error) {
	layout := layouts[table]
	order := join(e.order(table), func(c Column) string { return "t." + e.name(c) })
	query := func(what string, rows int) string {
		return e.expand(e.limit(what+from.text+" ORDER BY "+order, rows))
	}
	rows := budget.Rows
	if layout.messages {
		size := "COALESCE(" + e.Length + "(t.headers), 0) + COALESCE(" + e.Length + "(t.payload), 0)"
		sizes, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], query(size, rows), from.args...)
		if err != nil || len(sizes) == 0 {
			return nil, err
		}
		for rows = 0; rows < len(sizes) && budget.Left(); rows++ {
			budget.Spend(sizes[rows])
		}
	}
	what := join(layout.columns, e.selected)
	into := make([]any, len(layout.columns))
	records, err := sqlstore.Query(ctx, tx, func(r *record) []any {
		for i, c := range layout.columns {
			into[i] = c.into(r)
		}
		return into
	}, query(what, rows), from.args...)
	if !layout.messages {
		budget.Rows -= len(records)
		return records, err
	}
	for i := range records {
		if len(records[i].Headers) == 0 {
			records[i].Headers = []byte(e.NullHeaders)
		}
	}
	return records, err
}

func join(columns []Column, each func(Column) string) string {
	list := make([]string, len(columns))
	for i, c := range columns {
		list[i] = each(c)
	}
	return strings.Join(list, ", ")
}

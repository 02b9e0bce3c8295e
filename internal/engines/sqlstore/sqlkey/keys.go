package sqlkey

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A run is a stretch of a path that begins and ends with a row of the key.
type run struct{ first, last place }

// runGap is the most rows between two of the key's in one run. Reading them again costs less than another statement.
const runGap = 20

// stepByKey is like [Search.stepByHash], whatever hash the rows have. It reads each row's key, and then the rest
// of the key's own rows.
func (s *Search) stepByKey(ctx context.Context, tx *sql.Tx, p path, after, end int64, n int) (edge place, rows []Row, err error) {
	e := &s.e
	what, order := e.number(p.column, "t."+p.column), "t."+p.column
	edge = place{end, start}
	var key []byte
	into := []any{&key, &edge.value}
	if p.column == doneAt {
		what, order, into = what+", t.pos", order+", t.pos", append(into, &edge.pos)
	}
	rest := e.and(p.where, p.column, ">", after)
	query := fmt.Sprintf(e.Limit, e.selection(p.table, e.Key+", "+what, rest)+" ORDER BY "+order, n)
	var runs []run
	gap := runGap + 1
	err = sqlstore.Each(ctx, tx, func(found *sql.Rows) error {
		if err := found.Scan(into...); err != nil || string(key) != s.key {
			gap++
			return err
		}
		if gap > runGap {
			runs = append(runs, run{first: edge})
		}
		runs[len(runs)-1].last, gap = edge, 0
		return nil
	}, e.Expand(query), rest.args...)
	for i := 0; err == nil && i < len(runs); i++ {
		var more []Row
		more, err = s.rowsOfRun(ctx, tx, p, runs[i])
		rows = append(rows, more...)
	}
	return edge, rows, err
}

// rowsOfRun returns the key's rows in a run.
func (s *Search) rowsOfRun(ctx context.Context, tx *sql.Tx, p path, r run) ([]Row, error) {
	if p.column == doneAt && r.first.value == r.last.value {
		p, r = s.instant(r.first.value), run{place{value: r.first.pos}, place{value: r.last.pos}}
	}
	within := s.e.and(s.e.and(p.where, p.column, ">=", r.first.value), p.column, "<=", r.last.value)
	within.text += " AND key_hash IS NOT NULL"
	rows, err := s.rows(ctx, tx, p.table, within)
	if p.column == doneAt { // another run or step may have more rows of the first and the last time
		rows = slices.DeleteFunc(rows, func(row Row) bool {
			return row.at == r.first.value && row.pos < r.first.pos || row.at == r.last.value && row.pos > r.last.pos
		})
	}
	return rows, err
}

package sqlstore

import (
	"database/sql"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

func TestChooseDueTakesFewQueries(t *testing.T) {
	for _, c := range []struct{ heads, held, depth, queries, rows int }{
		{heads: 125, held: 30, queries: 1, rows: 500},
		{heads: 125, held: 30, depth: 63, queries: 2, rows: 500},
		{heads: 500, held: 2, depth: 63, queries: 3, rows: 500},
		{heads: 500, held: 2, rows: 500},
		{heads: 300, depth: 63, rows: 300},
	} {
		heads := make([]Due, c.heads)
		for i := range heads {
			heads[i] = Due{Key: sql.Null[int64]{V: int64(i), Valid: true}, Followed: c.held > 0}
		}
		queries := 0
		runs, err := ChooseDue(heads, dialect.Limit{Rows: 500, Depth: c.depth}, func(heads []Due, each int) (held []Due, _ error) {
			queries++
			for seq := min(each, c.held); seq > 0; seq-- {
				for _, head := range heads {
					held = append(held, Due{Key: head.Key, Seq: int64(seq)})
				}
			}
			return held, nil
		})
		if rows := len(DueRefs(runs)); err != nil || rows != c.rows || queries != c.queries {
			t.Errorf("%+v: got %d rows in %d queries, and the error %v", c, rows, queries, err)
		}
		for _, run := range runs {
			for i, row := range run {
				if row.Key != run[0].Key || row.Seq != int64(i) {
					t.Fatalf("%+v: the run %v is not the beginning of one key", c, run)
				}
			}
		}
	}
}

func TestChooseDueOrdersTheHeadsOfAKey(t *testing.T) {
	key := sql.Null[int64]{Valid: true} // its hash is 0, as for rows without a key
	heads := []Due{{Key: key, Seq: 3}, {Seq: 4}, {Key: key, Seq: 1}, {Seq: 2}}
	runs, err := ChooseDue(heads, dialect.Limit{Rows: 9}, nil)
	want := [][]Due{{heads[2], heads[0]}, {heads[1]}, {heads[3]}}
	if err != nil || !slices.EqualFunc(runs, want, slices.Equal) {
		t.Errorf("got %v and the error %v, want %v", runs, err, want)
	}
}

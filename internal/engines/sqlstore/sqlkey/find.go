package sqlkey

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Find returns the last limit rows in the key's order, or all if limit is 0, and how many
// there are. After an error it returns none.
func (s *Search) Find(ctx context.Context, limit int) (list []Row, total int, err error) {
	s.anyHash = false
	seen := make(waiting)
	err = s.walk(ctx, start, func(rows []Row) error {
		for i := range rows {
			seen.note(&rows[i])
			if rows[i].table == dialect.DoneTable {
				list = append(list, rows[i])
				total++
			}
		}
		if limit > 0 && len(list)/2 > limit {
			list = last(list, limit)
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	return last(slices.AppendSeq(list, maps.Values(seen)), limit), total + len(seen), nil
}

// last sorts list and keeps its last limit rows. Messages that have no seq yet come last, by
// their due time.
func last(list []Row, limit int) []Row {
	slices.SortFunc(list, func(a, b Row) int {
		return cmp.Or(cmp.Compare(sqlstore.Bit(a.Seq == 0), sqlstore.Bit(b.Seq == 0)), cmp.Compare(a.Seq, b.Seq),
			cmp.Compare(a.DueIn.V, b.DueIn.V), cmp.Compare(a.pos, b.pos))
	})
	if limit > 0 && len(list) > limit {
		return slices.Delete(list, 0, len(list)-limit)
	}
	return list
}

// waiting holds the latest row of each message that was last seen ready or parked.
type waiting map[trip]Row

// A trip is one passage of a message through the tables. An id has several if it is replayed
// or enqueued again.
type trip struct {
	id           [16]byte
	replay       int
	created, seq int64
}

// note records r, replacing any earlier row of the same trip.
func (w waiting) note(r *Row) {
	delete(w, trip{r.ID, r.Replay, r.created, 0}) // the row had no seq while it was scheduled
	if t := (trip{r.ID, r.Replay, r.created, r.Seq}); r.table == dialect.DoneTable {
		delete(w, t)
	} else {
		w[t] = *r
	}
}

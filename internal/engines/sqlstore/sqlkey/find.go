package sqlkey

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// A Sighting is a row as a search saw it.
type Sighting struct {
	Row
	N    int   // the number of earlier sightings
	Pos  int64 // 0 for a ready row
	Done bool
}

// Find passes the key's rows to visit. It may see a waiting message again, in the same or a later state.
func (s *Search) Find(ctx context.Context, visit func(Sighting)) error {
	s.anyHash = false
	n := 0
	return s.walk(ctx, start, func(rows []Row) error {
		for _, r := range rows {
			visit(Sighting{Row: r, N: n, Pos: r.pos, Done: r.table == dialect.DoneTable})
			n++
		}
		return nil
	})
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

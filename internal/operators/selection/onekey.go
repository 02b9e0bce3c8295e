package selection

import (
	"cmp"
	"context"
	"slices"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlkey"
	"github.com/outbox-suite/outbox/internal/operators/spool"
)

// WalkKey passes the last limit rows of a key (0 means all) to visit, in the key's order, and returns how many
// rows the key has. It visits none until the search is complete.
func WalkKey(ctx context.Context, search *sqlkey.Search, limit int, visit func(*sqlkey.Row) error) (total int, _ error) {
	seen, ordered := spool.New(byTrip), spool.New(inKeyOrder)
	defer seen.Close()    //nolint:errcheck // the result matters more than a temporary file
	defer ordered.Close() //nolint:errcheck // likewise
	var key string
	err := search.Find(ctx, func(s sqlkey.Sighting) {
		key, s.Key.V = s.Key.V, "" // the key stays out of the temporary file
		seen.Add(s)
	})
	if err != nil {
		return 0, err
	}
	err = latest(seen, func(s sqlkey.Sighting) {
		ordered.Add(s)
		total++
	})
	if err != nil {
		return 0, err
	}
	left := total
	for s, err := range ordered.All() {
		if err == nil && (limit == 0 || left <= limit) {
			s.Key.V = key
			err = visit(&s.Row)
		}
		if err != nil {
			return 0, err
		}
		left--
	}
	return total, nil
}

// latest passes the sightings to keep, except those of a waiting row that was seen again later.
func latest(seen *spool.Spool[sqlkey.Sighting], keep func(sqlkey.Sighting)) error {
	var waiting []sqlkey.Sighting // of one trip
	flush := func() {
		for _, w := range waiting {
			keep(w)
		}
		waiting = waiting[:0]
	}
	for s, err := range seen.All() {
		if err != nil {
			return err
		}
		if len(waiting) > 0 && compareTrips(waiting[0], s) != 0 {
			flush()
		}
		// A row has no seq while it is scheduled.
		waiting = slices.DeleteFunc(waiting, func(w sqlkey.Sighting) bool { return w.Seq == 0 || w.Seq == s.Seq })
		if s.Done {
			keep(s)
		} else {
			waiting = append(waiting, s)
		}
	}
	flush()
	return nil
}

// compareTrips returns 0 for rows of the same passage through the tables. An id has several if it is replayed or enqueued again.
func compareTrips(a, b sqlkey.Sighting) int {
	return cmp.Or(compareIDs(a.ID, b.ID), cmp.Compare(a.Replay, b.Replay), a.CreatedAt.Compare(b.CreatedAt))
}

func byTrip(a, b sqlkey.Sighting) int { return cmp.Or(compareTrips(a, b), cmp.Compare(a.N, b.N)) }

// inKeyOrder sorts by seq. Messages that have none yet come last, by their due time.
func inKeyOrder(a, b sqlkey.Sighting) int {
	return cmp.Or(cmp.Compare(sqlstore.Bit(a.Seq == 0), sqlstore.Bit(b.Seq == 0)), cmp.Compare(a.Seq, b.Seq),
		cmp.Compare(a.DueIn.V, b.DueIn.V), cmp.Compare(a.Pos, b.Pos), cmp.Compare(a.N, b.N))
}

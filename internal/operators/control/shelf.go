package control

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// ShelfDelay returns the delay that puts a retry on a shelf. The database adds its own time, so a shelf's rows are
// in the order in which they came. To keep them within the shelf, the delay steps back once per cycle. The margin
// covers an error in now, and a settle that comes late.
func ShelfDelay(shelf int, now time.Time) time.Duration {
	const margin, cycle = 8 * 24 * time.Hour, 240 * 24 * time.Hour
	return dialect.ShelfStart(shelf).Add(margin).Sub(now.Truncate(cycle))
}

// Shelves lists each lane's wanted shelves that have rows. It takes one query for each such shelf, and at most one more for each
// run of wanted shelves. It also lists the other shelves that it comes across.
func Shelves(ctx context.Context, c dialect.Controller, db dialect.DB, owner string, wanted func(shelf int) bool) (all []dialect.LaneShelf, err error) {
	for from := 0; from < dialect.MaxShelves; from++ {
		if !wanted(from) {
			continue
		}
		firsts, err := c.Shelves(ctx, db, owner, from)
		if err != nil || len(firsts) == 0 {
			return all, err
		}
		lowest := dialect.MaxShelves
		for _, s := range firsts {
			lowest = min(lowest, s.Shelf)
		}
		for _, s := range firsts {
			if s.Shelf == lowest && lowest < dialect.MaxShelves {
				all = append(all, s)
			}
		}
		from = max(from, lowest)
	}
	return all, nil
}

package sqlmove

import (
	"context"
	"errors"

	"github.com/outbox-suite/outbox/dialect"
)

var errLanesLost = errors.New("the lane table is empty, and with it the record of whether `outbox move` took this outbox's messages elsewhere: " +
	"restore the table from a backup; if the outbox has not moved away, insert a row with lane 0 and migrate again")

// Migrate is the store's Migrate, but does not restore all lanes of an outbox that has taken part in a move. Only its
// lanes keep relays from publishing the messages that have moved away.
func Migrate(ctx context.Context, store dialect.Store, db dialect.DB) ([]int, error) {
	viewer, views := dialect.As[dialect.Viewer](store)
	mover, moves := dialect.As[dialect.Mover](store)
	if views && moves {
		// The store's Migrate reports missing tables and rights.
		if lanes, err := viewer.ViewLanes(ctx, db); err == nil && len(lanes) == 0 {
			if state, _ := mover.Move(db).State(ctx); state != nil {
				return nil, errLanesLost
			}
		}
	}
	return store.Migrate(ctx, db)
}

package diagnose

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// PlanIn reads what restoring lost rows would put at stake, and then calls [Plan]. It reads nothing if no rows
// are lost. An inspection goes without these facts, because a producer may not read them.
func (f *Facts) PlanIn(ctx context.Context, tx *sql.Tx, moved func(context.Context, *sql.Tx) (bool, error)) (Work, error) {
	if !f.Usable() {
		return Plan(f)
	}
	if f.lostRow() && f.CheckedLanes == 0 {
		for _, table := range []string{"{ready}", "{parked}"} {
			lanes, err := sqlstore.Query(ctx, tx, sqlstore.One[sql.Null[int]], "SELECT MIN(lane) FROM "+f.Name(table))
			if err != nil {
				return Work{}, err
			}
			f.InUse = f.InUse || lanes[0].Valid
		}
	}
	switch {
	case !f.lacksLanes():
	case f.LaneRows == 0:
		f.Moved, f.MoveErr = moved(ctx, tx)
	default:
		owners, err := sqlstore.Query(ctx, tx, sqlstore.One[sql.Null[string]], "SELECT owner FROM "+f.Name("{lane}"))
		if err != nil {
			return Work{}, err
		}
		for _, owner := range owners {
			if frozen.IsMove(owner.V) {
				f.Holder = owner.V
			}
		}
	}
	return Plan(f)
}

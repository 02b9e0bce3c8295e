package move

import (
	"context"

	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
)

// copyHorizon records on the target what its done table lacks: all that the source's lacks, and what [Config.Done] has
// left behind. The target numbers its rows from 1, so it would otherwise seem never to have been purged.
func (m *mover) copyHorizon(ctx context.Context) error {
	from, to := m.from, m.to
	horizon, err := get(ctx, from, func(ctx context.Context) (donelog.Horizon, error) {
		return donelog.ReadHorizon(ctx, from.engine, from.box.DB())
	})
	if err != nil {
		return err
	}
	marks, err := get(ctx, from, from.db.Marks)
	if err != nil {
		return err
	}
	gaps := control.Gaps{Purged: max(horizon.Purged, min(from.Since, marks.Now)), Unkept: horizon.Unkept}
	return to.do(ctx, func(ctx context.Context) error { return gaps.Record(ctx, to.engine, to.box.DB()) })
}

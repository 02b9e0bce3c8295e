package donelog

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// A Horizon says since when a log has every published message. Its times are 0 if the log lacks none.
type Horizon struct {
	// Whole is that time. It may be in the future, while a relay keeps nothing.
	Whole int64
	// Unkept is the time until which a relay has kept nothing. Before it, a row that remains may have newer ones that are gone.
	Unkept int64
}

// Horizon returns the log's horizon. Call it after reading, since a purge may pass the reader.
func (l *Log) Horizon(ctx context.Context) (h Horizon, err error) {
	err = l.read(ctx, func(ctx context.Context) error {
		h, err = ReadHorizon(ctx, l.engine, l.db)
		return err
	})
	return h, err
}

// ReadHorizon is like [Log.Horizon], and needs no open log.
//
// A purge leaves a mark, unless a release before 0.9.0 has run it. Every purge begins with the oldest rows. So the log is
// whole from its oldest row on, and before that only on evidence.
func ReadHorizon(ctx context.Context, e *engine.Engine, db dialect.DB) (Horizon, error) {
	tables := sqlrepair.New(e.SQL(), db)
	oldest, err := tables.Log(ctx, dialect.Cursor{}, dialect.MaxList) // concurrent settles mix the first numbers
	if err != nil {
		return Horizon{}, err
	}
	gaps, err := control.ReadGaps(ctx, e, db)
	if err != nil {
		return Horizon{}, err
	}
	whole, err := tables.Now(ctx)
	if err != nil {
		return Horizon{}, err
	}
	switch {
	case slices.ContainsFunc(oldest, func(e Entry) bool { return e.Pos == 1 }):
		whole = 0
	case gaps.Purged != 0: // an older relay may run beside the one that marks
		stored, err := control.ReadSettings(ctx, e, db)
		if err != nil {
			return Horizon{}, err
		}
		whole -= (cmp.Or(stored.Retention, control.DefaultRetention) + time.Minute).Microseconds()
	}
	if len(oldest) > 0 {
		whole = min(whole, oldest[0].At+1)
	}
	return Horizon{Whole: max(whole, gaps.Purged, gaps.Unkept), Unkept: gaps.Unkept}, nil
}

package donelog

import (
	"cmp"
	"context"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// A Horizon says since when a log has every published message. Its times are 0 if the log lacks none.
type Horizon struct {
	// Whole is that time. It may be in the future, while a relay keeps nothing.
	Whole int64
	// Purged is like Whole for purges alone, so it also holds for discarded messages.
	Purged int64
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
	stored, err := control.ReadSettings(ctx, e, db)
	if err != nil {
		return Horizon{}, err
	}
	retention := cmp.Or(stored.Retention, control.DefaultRetention).Microseconds()
	oldest, begins, err := readOldest(ctx, tables, retention)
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
	case begins:
		whole = 0
	case gaps.Purged != 0: // an older relay may run beside the one that marks
		whole -= retention
	}
	if len(oldest) > 0 {
		whole = min(whole, oldest[0].At+1)
	}
	whole = max(whole, gaps.Purged)
	return Horizon{Whole: max(whole, gaps.Unkept), Purged: whole, Unkept: gaps.Unkept}, nil
}

// readOldest returns the oldest rows, and reports whether the log began with them.
func readOldest(ctx context.Context, tables *sqlrepair.Tables, retention int64) (oldest []Entry, begins bool, err error) {
	const rows = dialect.MaxList // concurrent settles mix the first numbers
	oldest, err = tables.Log(ctx, dialect.Cursor{}, rows)
	if len(oldest) == 0 && err == nil {
		if young, err := isYoung(ctx, tables, retention); young || err != nil {
			return nil, young, err
		}
		oldest, err = tables.Log(ctx, dialect.Cursor{}, rows) // the first message may have been settled meanwhile
	}
	return oldest, slices.ContainsFunc(oldest, func(e Entry) bool { return e.Pos == 1 }), err
}

// isYoung reports whether no relay can have purged a published message yet. Either none has ever claimed a lane, or the
// outbox's first message still waits, and is younger than the retention.
func isYoung(ctx context.Context, tables *sqlrepair.Tables, retention int64) (bool, error) {
	leases, err := tables.Leases(ctx)
	if err != nil || !slices.ContainsFunc(leases, func(l sqlrepair.Lease) bool { return l.Epoch != 0 }) {
		return err == nil, err
	}
	heads, err := tables.Heads(ctx)
	if err != nil {
		return false, err
	}
	var rows []sqlrepair.Row
	if i := slices.IndexFunc(heads, func(h sqlrepair.Head) bool { return h.Seq == 1 }); i >= 0 {
		rows, err = tables.Ready(ctx, dialect.Filter{}, heads[i].Lane, 0, 1)
	}
	if len(rows) == 0 && err == nil {
		rows, err = tables.Parked(ctx, dialect.Filter{}, 0, dialect.MaxList)
	}
	return slices.ContainsFunc(rows, func(r sqlrepair.Row) bool { return r.Seq == 1 && r.Now-r.Created < retention }), err
}

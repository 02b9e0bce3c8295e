package reception

import (
	"context"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// repeats has the finished copies that catch-ups have stored. Such a copy makes up for an original that was discarded.
type repeats struct {
	since int64                     // the done rows from this time on are read, unless it is 0
	of    map[uuid.UUID][]uuid.UUID // by their original
}

// repeatsOf returns a catch-up's copies of a discarded message. No id leads to those, so it reads the done rows that
// are newer than the discard, each once for all calls.
func (f *Fates) repeatsOf(ctx context.Context, discarded *sqlrepair.Row) ([]uuid.UUID, error) {
	r := &f.repeats
	if r.since == 0 {
		now, err := f.tables.Now(ctx)
		if err != nil {
			return nil, err
		}
		r.since, r.of = now+1, make(map[uuid.UUID][]uuid.UUID)
	}
	for at := (dialect.Cursor{DoneAt: discarded.At, Until: r.since}); discarded.At < r.since; {
		rows, err := f.tables.WithLetters().Done(ctx, dialect.Filter{}, at, dialect.MaxList)
		if err != nil {
			return nil, err
		}
		for i := range rows {
			row := &rows[i]
			if original, err := uuid.Parse(row.ReplayOf); err == nil && !row.Copy {
				r.of[original] = append(r.of[original], row.ID)
			}
			at.DoneAt, at.Pos = row.At, row.Pos
		}
		if len(rows) < dialect.MaxList {
			r.since = discarded.At
		}
	}
	return r.of[discarded.ID], nil
}

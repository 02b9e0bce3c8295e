package reception

import (
	"context"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
)

// mostUnfinished bounds the memory of [Fates.findUnfinished].
const mostUnfinished = 200_000

// findUnfinished reads the consumer's backlog once, for the messages whose handler's record is not the last word:
//
//   - A copy is to repeat the message, so its key may be in an older state until then.
//   - The handler has committed before it had finished. The message is then dead, or has a flag until its next attempt.
func (f *Fates) findUnfinished(ctx context.Context) error {
	f.unfinished = make(map[[16]byte]Fate)
	note := func(id uuid.UUID, r *sqlrepair.Row) {
		if len(f.unfinished) >= mostUnfinished {
			f.Overflows = true
			return
		}
		f.unfinished[id] = max(f.unfinished[id], f.fateOf(r, false), Parked)
	}
	return donelog.Backlog(ctx, f.engine, f.tables.WithLetters(), dialect.MaxList, func(rows []sqlrepair.Row) error {
		var dead, flags []uuid.UUID
		for i := range rows {
			r := &rows[i]
			if original, err := uuid.Parse(r.ReplayOf); err == nil {
				note(original, r)
			}
			if r.State == dialect.Dead {
				dead = append(dead, r.ID)
			} else if f.engine.CommitsEarly() {
				flags = append(flags, r.ID)
			}
		}
		recorded, err := f.Recorded(ctx, f.Name, dead)
		if err != nil {
			return err
		}
		flagged, err := f.recordedAs(ctx, f.Name, frozen.FlagPrefix, flags)
		for i := range rows {
			if r := &rows[i]; recorded[r.ID] || flagged[r.ID] {
				note(r.ID, r)
			}
		}
		return err
	})
}

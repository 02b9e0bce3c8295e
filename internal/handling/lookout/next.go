package lookout

import (
	"context"
	"math"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// Never is the result of [NextDue] if no message has a due time.
const Never time.Duration = math.MaxInt64

// NextDue returns the time until the first scheduled message or retry is due, which is negative if one is overdue.
// Shelved messages do not count. The search may stop at any message that is due in no more than the duration soon.
//
// It lists a page of messages, which takes one statement and is enough for most outboxes. If there are more, it
// searches each lane by due time. While the table's statistics say that almost nothing is scheduled, a server may
// read all scheduled messages for that page.
func NextDue(ctx context.Context, o *outbox.Outbox, db dialect.DB, soon time.Duration) (time.Duration, error) {
	const pageSize = 100
	e := engine.Of(o)
	waiting := dialect.Filter{States: []string{dialect.Scheduled, dialect.Retry}}
	due := Never
	for after := int64(0); ; {
		page, err := e.Store.Parked(ctx, db, waiting, after, pageSize)
		for i := range page {
			due = min(due, page[i].DueIn.V)
			after = page[i].Pos
		}
		if err != nil || len(page) < pageSize || due <= soon {
			return due, err
		}
		if e.Has.Builtin {
			return searchNextDue(ctx, sqlrepair.New(e.SQL(), db), o.Tables().Lanes)
		}
	}
}

// searchNextDue is [NextDue] along the index of due times.
func searchNextDue(ctx context.Context, tables *sqlrepair.Tables, lanes int) (time.Duration, error) {
	first, err := tables.FirstDue(ctx, lanes)
	if err != nil || first == math.MaxInt64 {
		return Never, err
	}
	now, err := tables.Now(ctx)
	return time.UnixMicro(first).Sub(time.UnixMicro(now)), err
}

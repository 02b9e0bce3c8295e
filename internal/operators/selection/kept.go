package selection

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
)

// KeptSince returns the time since which the done table has every message, if q asks for earlier ones. Otherwise it
// returns zero. A request without a beginning, or with ids, asks only for what is there.
//
// Call it after reading, since a purge may pass the reader.
func (s *Source) KeptSince(ctx context.Context, q Request) (time.Time, error) {
	start := q.start()
	if start <= 0 || len(q.IDs) > 0 {
		return time.Time{}, nil
	}
	horizon, err := donelog.ReadHorizon(ctx, s.engine, s.db)
	whole := horizon.Whole
	if q.Outcome == dialect.Discarded || q.Outcome == dialect.Expired {
		whole = horizon.Purged // every relay keeps those
	}
	if err != nil || whole <= start {
		return time.Time{}, err
	}
	now, err := s.tables.Now(ctx)
	return time.UnixMicro(min(whole, now)).UTC(), err
}

// start returns the time before which no message of q was done.
func (q *Request) start() int64 {
	start := max(q.Cursor.From, q.EnqueuedSince.UnixMicro())
	ages := []time.Duration{q.EnqueuedWithin}
	if q.Cursor.Until == 0 { // the store has found the range empty, so the cursor has no times
		start, ages = max(start, q.DoneSince.UnixMicro()), append(ages, q.DoneWithin)
	}
	for _, age := range ages {
		if age > 0 {
			start = max(start, q.Cursor.Begun-age.Microseconds())
		}
	}
	return start
}

// KeptNote words a result of [Source.KeptSince].
func KeptNote(since time.Time) string {
	return "the outbox has all its done messages only since " + since.Add(time.Second-1).UTC().Format(time.RFC3339) +
		": earlier ones may have been purged or not kept, and no replay can send those"
}

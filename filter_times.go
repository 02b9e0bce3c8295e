package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// An age means another time whenever it is read. So the audit log and a selection's filter have times.

// tick is the smallest step of a stored time.
const tick = time.Microsecond

// At returns f with times in place of its ages, which count back from now. Pass the database's time.
func (f Filter) At(now time.Time) Filter {
	if f.Since > 0 {
		f.DoneSince = later(f.DoneSince, now.Add(tick-take(&f.Since)))
	}
	if f.Until > 0 {
		f.DoneUntil = earlier(f.DoneUntil, now.Add(-take(&f.Until)))
	}
	if f.EnqueuedWithin > 0 {
		f.EnqueuedSince = later(f.EnqueuedSince, now.Add(tick-take(&f.EnqueuedWithin)))
	}
	if f.OlderThan > 0 {
		f.EnqueuedBefore = earlier(f.EnqueuedBefore, now.Add(tick-take(&f.OlderThan)))
	}
	return f
}

// later returns the narrower of a lower bound, which may be zero, and t.
func later(bound, t time.Time) time.Time {
	if bound.After(t) {
		return bound
	}
	return t
}

// earlier returns the narrower of an upper bound, which may be zero, and t.
func earlier(bound, t time.Time) time.Time {
	if !bound.IsZero() && bound.Before(t) {
		return bound
	}
	return t
}

// withoutAges returns a filter for waiting messages as of the database's time.
func (o *Outbox) withoutAges(ctx context.Context, f Filter) (Filter, error) {
	if f.OlderThan == 0 && f.EnqueuedWithin == 0 {
		return f, nil
	}
	now, err := o.source().Now(ctx)
	return f.At(now), err
}

// begunAt returns f as of the start of a replay.
func (f Filter) begunAt(c dialect.Cursor) Filter { return f.At(time.UnixMicro(c.Begun - 1)) }

// closedWaiting returns a filter for the messages of a requeue or a discard, as [Selection.Filter] does.
func (f Filter) closedWaiting(set *selection.Set, limit int) (_ Filter, exact bool) {
	f = f.At(set.Begun)
	switch {
	case set.Len > 0 && len(f.IDs) == set.Len: // it names no others
		return f, true
	case slices.Equal(f.States, []string{Dead}):
		f.DeadBefore = earlier(f.DeadBefore, set.Begun.Add(tick))
		return f.unlessCut(set.Counts, limit)
	}
	// No row says when it entered another state. So only ids keep out an older message that fails later.
	f.EnqueuedBefore = earlier(f.EnqueuedBefore, set.Begun.Add(tick))
	return f.naming(set.Counts)
}

// closedDone is like closedWaiting, for a replay or an undo.
func (f Filter) closedDone(q *selection.Request, counts selection.Counts, limit int) (_ Filter, exact bool) {
	f = f.begunAt(q.Cursor)
	f.DoneUntil = time.UnixMicro(q.Cursor.Until - 1)
	return f.unlessCut(counts, limit)
}

// unlessCut names the messages if the limit may have left out others, which could move up.
func (f Filter) unlessCut(counts selection.Counts, limit int) (_ Filter, exact bool) {
	if limit == 0 || counts.Len < limit {
		return f, true
	}
	return f.naming(counts)
}

// naming adds the ids of the selected messages to f, unless they are too many.
func (f Filter) naming(counts selection.Counts) (_ Filter, exact bool) {
	if len(counts.IDs) == 0 {
		return f, false
	}
	f.IDs = nil
	for _, id := range counts.IDs {
		f.IDs = append(f.IDs, id)
	}
	return f, true
}

package redis

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/receive"
)

// This file decides how far a reader follows its group when no position is binding.

// remembered is how long every inbox remembers a message.
const remembered = 24 * time.Hour

// skip returns the mark after an operator's skip. A restore can bring a skip back, so it covers only older entries.
func (r *reader) skip(ctx context.Context, v view, p position.Position) (mark, error) {
	at := markOf(p)
	if v.delivered.isAfter(p.Moved) {
		last, err := r.newest(ctx, at.id, endID(p.Moved))
		if last != nil {
			at = mark{id: last.id, count: unknown}
		}
		return at, err
	}
	// The ids do not show where the skip ended. That matters if the consumer has read on since.
	members, err := r.members(ctx)
	if !members[r.member].After(p.Moved) || p.Stale || !at.id.before(v.acknowledged()) {
		return v.mark(), err
	}
	stored, err := r.tracker.Read(ctx)
	if err != nil {
		return at, err
	}
	if !stored.Positions[p.Key].Skip { // another instance has just started
		return at, errInDoubt
	}
	lost := r.passedLoss(at.id, v.delivered)
	lost.Lasting = true // only the operator knows what was meant to be skipped
	return v.mark(), r.memory.Lost(ctx, lost)
}

// refresh adopts the group for a stale position, unless the inbox shows that no receiver has stored the next entry.
func (r *reader) refresh(ctx context.Context, v view, at mark, past receive.Past) (mark, error) {
	next, err := r.entries(ctx, at.id, v.acknowledged(), 1)
	if err != nil {
		return at, err
	}
	recent := len(next) > 0 && next[0].id.isAfter(past.Recent)
	if recent && !v.skips(at, v.removed) {
		has, err := r.has(ctx, &next[0])
		if !has {
			return at, err
		}
	}
	return r.adopt(ctx, v, at, past)
}

// adopt returns a mark past all that the group has acknowledged, since the inbox may have forgotten that.
func (r *reader) adopt(ctx context.Context, v view, at mark, past receive.Past) (mark, error) {
	err := r.checkUnread(ctx, v, at)
	if err != nil {
		return at, err
	}
	if at.id.before(v.acknowledged()) {
		wentBack := at.id.before(later(r.at.id, r.lead))
		unchecked := wentBack || !r.placed
		if unchecked && !v.delivered.isStart() {
			err = r.checkStored(ctx, at.id, v.acknowledged(), wentBack, past)
		}
		if err != nil {
			return at, err
		}
		at = mark{id: v.acknowledged(), count: max(v.read-v.pending, unknown)}
	}
	_, allPending, err := r.walk(ctx, at, v.delivered, v.pending)
	if !allPending {
		return v.mark(), err
	}
	at.count = v.count(at.id, at.count)
	return at, err
}

// logInherited logs where a new consumer starts in a group that it has not created.
func (r *reader) logInherited(ctx context.Context, at mark) {
	command := "redis-cli XGROUP DESTROY " + shell.Quote(r.stream) + " " + shell.Quote(r.name)
	r.tracker.LogExistingGroup(ctx, command, "group", r.name, "stream", r.stream, "after", at.id.String())
}

// checkStored reports if the inbox lacks the newest entry up to last, and should have it. The caller may already expect that.
func (r *reader) checkStored(ctx context.Context, after, last entryID, expected bool, past receive.Past) error {
	if past.Recent.IsZero() {
		return nil
	}
	newest, err := r.newest(ctx, r.start, last)
	if newest == nil {
		return err
	}
	has, err := r.has(ctx, newest)
	if has || err != nil {
		return err
	}
	if !expected {
		expected, err = r.expects(ctx, newest.id, after, past)
	}
	if !expected {
		return err
	}
	return r.memory.Lost(ctx, r.passedLoss(after, newest.id))
}

// expects reports whether an entry was meant for the consumer, and the inbox would still remember it. If the
// id is no time, it looks in the inbox for an older entry that follows after, at ever shorter distances.
func (r *reader) expects(ctx context.Context, id, after entryID, past receive.Past) (bool, error) {
	forgot, err := r.forgotRun(ctx, after, past)
	switch {
	case err != nil:
		return false, err
	case forgot:
		return !id.isTime() || id.isAfter(time.Now().Add(-remembered)), nil
	case id.isTime():
		return id.isAfter(past.Recent), nil
	}
	for {
		older, err := r.entries(ctx, after, id.previous(), 1)
		if len(older) == 0 {
			return false, err
		}
		has, err := r.has(ctx, &older[0])
		if has || err != nil {
			return has, err
		}
		after = halfway(older[0].id, id)
	}
}

// forgotRun reports whether this outbox has used the group before the first run that its database knows.
func (r *reader) forgotRun(ctx context.Context, at entryID, past receive.Past) (bool, error) {
	knowsStream := past.Joined || at != entryID{}
	if knowsStream || r.member == anonymous {
		return false, nil
	}
	members, err := r.members(ctx)
	seen, listed := members[r.member]
	return listed && !seen.After(past.Recent), err
}

// has reports whether the inbox has an entry.
func (r *reader) has(ctx context.Context, e *record) (bool, error) {
	return r.memory.Has(ctx, new(e.delivery(r.stream)))
}

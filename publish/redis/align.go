package redis

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/receive"
)

// binding reports whether the consumer must go on at a position, even if its group is ahead.
func binding(p position.Position) bool { return p.Offset != "" && !p.Stale && !p.Skip }

// align compares the position with the group, and decides where the reader goes on. It creates either if it is missing.
func (r *reader) align(ctx context.Context) error {
	for {
		err := r.tryAlign(ctx)
		if !needsAligning(err) {
			return err
		}
	}
}

// tryAlign asks Redis before the database. Instances store before they acknowledge, so their work never looks like a lead.
func (r *reader) tryAlign(ctx context.Context) error {
	past := r.memory.Past()
	r.asked = time.Now()
	v, err := r.labeledView(ctx)
	if err != nil {
		return err
	}
	stored, err := r.tracker.Read(ctx)
	if err != nil {
		return err
	}
	if v.key != r.key {
		r.progress = progress{key: v.key}
	}
	o, err := r.origin(ctx, v, stored)
	if err != nil {
		return err
	}
	if !v.hasGroup {
		return r.createGroup(ctx, v, o, past)
	}
	p := stored.Positions[r.key]
	r.waits, err = r.needsDecision(ctx, v, p)
	switch {
	case err != nil, r.waits && p.Undecided:
		return err
	case r.waits:
		return r.tracker.Move(ctx, p.Stay(true))
	}
	at, err := r.place(ctx, v, o, past)
	if err != nil {
		return err
	}
	err = r.save(ctx, p, at, o.superseded)
	if err != nil {
		return err
	}
	if o.Offset == "" && !past.Joined && at.id != r.start {
		r.logInherited(ctx, at)
	}
	if at.id.before(r.at.id) {
		r.leads.Reset()
	}
	r.at = at
	r.head = v.head
	r.stale.Store(o.Stale)
	r.placed = true
	if at.id == v.delivered {
		r.lead = entryID{}
		return r.recount(ctx, v)
	}
	return r.findLead(ctx, v)
}

// place returns where the position belongs, and reports the losses on the way there.
func (r *reader) place(ctx context.Context, v view, o origin, past receive.Past) (at mark, err error) {
	at = markOf(o.Position)
	if o.Reread {
		at.reread = v.delivered
	}
	if o.Skip {
		at, err = r.skip(ctx, v, o.Position)
		if err != nil || at.id == v.delivered {
			return at, err
		}
	}
	if o.recalled {
		wasStored := at.hash != ""
		err = r.checkStored(ctx, entryID{}, at.id, wasStored, past)
		if err != nil {
			return at, err
		}
	}
	if v.delivered.before(at.id) && !v.trimmed(at.id) {
		return r.followBack(ctx, at)
	}
	if o.Offset == "" {
		return r.adopt(ctx, v, at, past)
	}
	if o.Stale {
		return r.refresh(ctx, v, at, past)
	}
	if v.skips(at, v.removed) {
		if v.pending > 0 { // an instance may hold what is gone, so the next batch decides
			return at, nil
		}
		err = r.memory.Lost(ctx, r.trimLoss(r.key, at, v.removed))
		if err != nil {
			return at, err
		}
	}
	at.count = v.count(at.id, at.count)
	return at, nil
}

// followBack returns the group's mark if an operator or a failover of Redis has moved the group behind the position.
// It asks Redis again, because another instance may have moved both since the last view.
func (r *reader) followBack(ctx context.Context, at mark) (mark, error) {
	v, err := r.view(ctx)
	switch {
	case err != nil:
		return at, err
	case v.key != r.key || !v.hasGroup:
		return at, errInDoubt
	case !v.delivered.before(at.id):
		return at, nil
	}
	back := v.mark()
	at = at.furthest()
	if v.endsBefore(at.id) {
		return back, r.memory.Lost(ctx, r.endLoss(at.id))
	}
	r.tracker.LogRewind(ctx, "stream", r.stream, "position", at.id.String(), "group", back.id.String())
	back.peak, back.peakCount = at.id, at.count
	return back, nil
}

// save moves a position to a mark, unless that would change nothing. It also deletes the superseded positions.
func (r *reader) save(ctx context.Context, p position.Position, to mark, superseded []position.Position) error {
	if binding(p) && !p.Undecided && markOf(p) == to {
		return nil
	}
	moves := []position.Move{r.move(p.Offset, to)}
	for _, old := range superseded {
		moves = append(moves, position.Move{Key: old.Key, From: old.Offset})
	}
	return r.tracker.Move(ctx, moves...)
}

// findLead looks for entries that the group has acknowledged beyond the position.
func (r *reader) findLead(ctx context.Context, v view) error {
	lead := v.acknowledged()
	next, err := r.entries(ctx, r.at.id, lead, 1)
	if err != nil {
		return err
	}
	isNew := !r.at.id.before(r.lead)
	r.lead = entryID{}
	switch {
	case len(next) > 0:
		r.lead = lead
		if !isNew {
			return nil
		}
		r.tracker.LogRepair(ctx, "stream", r.stream, "position", r.at.id.String(), "group", lead.String())
		err = r.checkStranger(ctx, &next[0])
		if err != nil {
			return err
		}
		return r.checkLead(ctx, v)
	case v.pending == 0 && r.at.id.before(lead): // nothing is left to read again
		err = r.checkLead(ctx, v)
		end := earlier(lead, v.last) // entries may still come between the stream's end and the group
		if err != nil || !r.at.id.before(end) {
			return err
		}
		return r.store(ctx, nil, r.at, mark{id: end, count: r.at.count})
	}
	return nil
}

package redis

import (
	"context"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

// trimLoss is the loss of the entries after a mark, up to a count.
func (r *reader) trimLoss(from mark, count int64) receive.Loss {
	from = from.furthest()
	id := fmt.Sprint("after ", from.id, " ", count)
	if from.count == unknown {
		return r.entriesLoss(id, 0, fmt.Sprint("up to the consumer's position, the id ", from.id, ", and perhaps beyond it"))
	}
	return r.entriesLoss(id, count-from.count, fmt.Sprint("before the receiver stored them, after the id ", from.id))
}

// pendingLoss is the loss of entries that are left only in the pending list.
func (r *reader) pendingLoss(gone []record) receive.Loss {
	return r.entriesLoss("pending "+gone[0].id.String(), int64(len(gone)), "after an instance had read them, and before it acknowledged them")
}

func (r *reader) entriesLoss(id string, n int64, when string) receive.Loss {
	return receive.Loss{
		ID: r.name + " " + r.key.Incarnation + " " + id, Topic: r.stream, Messages: n,
		Reason: "entries were trimmed or deleted " + when + ": keep enough entries for the consumer's longest outage",
	}
}

// streamLoss is the loss of the stream that a position belongs to.
func (r *reader) streamLoss(old position.Position) receive.Loss {
	return receive.Loss{
		ID: r.name + " " + old.Incarnation + " replaced at " + old.Offset, Topic: r.stream,
		Reason: "the stream has vanished or was replaced. If it had entries after the id " + old.Offset + ", send them again",
	}
}

// passedLoss is the loss of acknowledged entries up to an id, if no position says where they begin.
func (r *reader) passedLoss(last entryID) receive.Loss {
	return receive.Loss{
		ID: r.name + " ahead " + last.String(), Topic: r.stream,
		Reason: "the " + r.String() + " has passed entries that are not stored, as after a restore of the database: move it back with XGROUP SETID",
	}
}

// loseAt reports a loss that follows a mark, unless another instance may have stored those entries.
func (r *reader) loseAt(ctx context.Context, from mark, lost receive.Loss) error {
	v, err := r.view(ctx)
	if err != nil {
		return err
	}
	stored, err := r.tracker.Read(ctx)
	if err != nil {
		return err
	}
	p := stored.Positions[v.key]
	overtaken := p.Stale && from.id.before(v.acknowledged())
	if overtaken || markOf(p) != from {
		return errInDoubt
	}
	return r.memory.Lost(ctx, lost)
}

// checkLead reports if entries that must be read again are gone, in the cases that no count shows.
func (r *reader) checkLead(ctx context.Context, v view) error {
	if v.known {
		deleted := r.at.id.before(v.deleted) && !v.acknowledged().before(v.deleted)
		if !deleted || v.trimmed(r.at.id) {
			return nil
		}
		when := fmt.Sprint("before the receiver could read them again, up to the id ", v.deleted)
		return r.memory.Lost(ctx, r.entriesLoss("deleted "+v.deleted.String(), 0, when))
	}
	last := r.at.id
	if last.isStart() { // it has no entry, so only an empty lead shows a trim
		last = v.acknowledged()
	}
	kept, err := r.entries(ctx, entryID{}, last, 1)
	if err != nil || len(kept) > 0 {
		return err
	}
	return r.memory.Lost(ctx, r.trimLoss(r.at, unknown))
}

// checkUnread reports the entries that were trimmed before the group read them. It serves where no position is binding.
func (r *reader) checkUnread(ctx context.Context, v view, at mark) error {
	if !v.hasGroup || v.key != r.key {
		return errInDoubt
	}
	from := mark{id: v.delivered, count: v.read}
	if !at.id.before(v.delivered) {
		from.count = max(from.count, at.count)
	}
	if !v.skips(from, v.removed) {
		return nil
	}
	err := r.memory.Lost(ctx, r.trimLoss(from, v.removed))
	if err != nil {
		return err
	}
	return r.recount(ctx, v)
}

// checkStranger counts a lead that begins with an entry, and reports if the leads show another consumer.
func (r *reader) checkStranger(ctx context.Context, first *record) error {
	has, err := r.has(ctx, first)
	if has || err != nil {
		return err
	}
	shared := r.leads.Add(r.lead.String())
	if !shared {
		return nil
	}
	return r.memory.Lost(ctx, loss.Shared(r.stream, r.String()))
}

// checkMembers reports another consumer that Redis knows by its name. That needs no position, but misses a clone.
func (r *reader) checkMembers(ctx context.Context, since time.Time) error {
	members, err := r.members(ctx)
	for name, seen := range members {
		if seen.After(since) && name != r.member && name != anonymous {
			return r.memory.Lost(ctx, loss.Shared(r.stream, r.String()))
		}
	}
	return err
}

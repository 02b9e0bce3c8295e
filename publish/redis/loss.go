package redis

import (
	"context"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

// trimLoss is the loss of the entries after a mark, up to a count.
func (r *reader) trimLoss(key position.Key, from mark, count int64) receive.Loss {
	from = from.furthest()
	id := fmt.Sprint(key.Incarnation, " after ", from.id, " ", count)
	if from.count == unknown {
		return r.entriesLoss(id, from.id, 0, fmt.Sprint("up to the consumer's position, the id ", from.id, ", and perhaps beyond it"))
	}
	return r.entriesLoss(id, from.id, count-from.count, fmt.Sprint("before the receiver stored them, after the id ", from.id))
}

// pendingLoss is the loss of entries that are left only in the pending list.
func (r *reader) pendingLoss(gone []record) receive.Loss {
	return r.entriesLoss(r.key.Incarnation+" pending "+gone[0].id.String(), gone[0].id, int64(len(gone)), "after an instance had read them, and before it acknowledged them")
}

func (r *reader) entriesLoss(id string, from entryID, n int64, when string) receive.Loss {
	lost := r.lossFrom(from, id, "entries were trimmed or deleted "+when+": keep enough entries for the consumer's longest outage")
	lost.Messages = n
	return lost
}

// streamLoss is the loss of the stream that a position belongs to.
func (r *reader) streamLoss(old position.Position) receive.Loss {
	return r.lossFrom(markOf(old).id, old.Incarnation+" replaced at "+old.Offset, "the stream has vanished or was replaced, and may have had entries after the id "+old.Offset)
}

// endLoss is the loss of what has followed a position, in a stream that now ends before it.
func (r *reader) endLoss(at entryID) receive.Loss {
	return r.lossFrom(at, r.key.Incarnation+" cut before "+at.String(),
		"Redis has lost the stream's newest entries, as in a failover, and may have had some after the id "+at.String()+": let the relay wait for replicas")
}

// passedLoss is the loss of acknowledged entries after one id and up to another, if no position says where they begin.
func (r *reader) passedLoss(after, last entryID) receive.Loss {
	return r.lossFrom(after, "ahead "+last.String(), "the "+r.String()+" has passed entries that are not stored, as after a restore of the database")
}

// lossFrom returns a loss of entries that do not come before an id.
func (r *reader) lossFrom(from entryID, id, reason string) receive.Loss {
	return receive.Loss{ID: r.name + " " + id, Topic: r.stream, OneTopic: true, Since: r.since(from), Reason: reason}
}

// since returns a time before which no entry after an id was added.
func (r *reader) since(id entryID) time.Time { return track.Since(id.time(), r.memory.Past()) }

// sharedLoss is the loss of a consumer whose group another one uses, and that has all entries up to an id.
func (r *reader) sharedLoss(stored entryID) receive.Loss {
	lost := loss.Shared(r.stream, r.String())
	lost.Since, lost.OneTopic = r.since(stored), true
	return lost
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
		return r.memory.Lost(ctx, r.entriesLoss(r.key.Incarnation+" deleted "+v.deleted.String(), r.at.id, 0, when))
	}
	last := r.at.id
	if last.isStart() { // it has no entry, so only an empty lead shows a trim
		last = v.acknowledged()
	}
	kept, err := r.entries(ctx, entryID{}, last, 1)
	if err != nil || len(kept) > 0 {
		return err
	}
	return r.memory.Lost(ctx, r.trimLoss(r.key, r.at, unknown))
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
	lost := r.trimLoss(r.key, from, v.removed)
	lost.Since = r.since(v.acknowledged()) // the pending entries must come first
	err := r.memory.Lost(ctx, lost)
	if err != nil {
		return err
	}
	return r.recount(ctx, v)
}

// checkOverrun reports the entries that were trimmed while the reader has waited to store a batch, as it does when the
// backlog is full. The watcher calls it, with a position that it has read after the view.
func (r *reader) checkOverrun(ctx context.Context, v view, p position.Position, viewed time.Time) error {
	s := r.stall.Since(viewed.Add(-lookEvery))
	if s == nil || !binding(p) || s.key != v.key || p.Offset != s.from.String() {
		return nil
	}
	held := s.to
	if !held.id.before(v.acknowledged()) && held.id.before(v.delivered) { // instances hold further entries
		held.id = v.delivered
		if held.count != unknown {
			held.count += max(v.pending-s.entries, 0)
		}
	}
	if !v.skips(held, v.removed) {
		return nil
	}
	lost := r.trimLoss(v.key, held, v.removed)
	lost.Since = r.since(s.first) // the batch must come first
	return r.stall.Report(v.removed, func() error { return r.memory.Lost(ctx, lost) })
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
	return r.memory.Lost(ctx, r.sharedLoss(r.at.id))
}

// checkMembers reports another consumer that Redis knows by its name. That needs no position, but misses a clone.
func (r *reader) checkMembers(ctx context.Context, since time.Time) error {
	members, err := r.members(ctx)
	for name, seen := range members {
		if seen.After(since) && name != r.member && name != anonymous {
			return r.memory.Lost(ctx, r.sharedLoss(parseID(r.looked)))
		}
	}
	return err
}

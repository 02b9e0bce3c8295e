package redis

import (
	"cmp"
	"context"
	"slices"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

// An origin is the best position that the consumer has for a stream. The position may be zero.
type origin struct {
	position.Position
	superseded []position.Position // those of earlier streams with this name and address
	recalled   bool                // the database has lost the position, and this is the first one that the process knew
	reported   bool                // the earlier stream is reported as lost
}

// origin finds the position of the stream in a view. If that stream has replaced another one, it reports the loss.
func (r *reader) origin(ctx context.Context, v view, stored position.Snapshot) (origin, error) {
	if p, ok := stored.Positions[r.key]; ok {
		return origin{Position: p}, nil
	}
	first, known := r.tracker.First(r.key)
	o := origin{Position: first, recalled: known}
	for key, p := range stored.Positions {
		key.Incarnation = r.key.Incarnation
		older := !known || p.Moved.Before(first.Moved) // two live servers may have one address, such as localhost
		if key == r.key && serverOf(p) == r.server && older {
			o.superseded = append(o.superseded, p)
		}
	}
	if len(o.superseded) == 0 {
		return o, nil
	}
	old := slices.MaxFunc(o.superseded, func(a, b position.Position) int { return a.Moved.Compare(b.Moved) })
	same, err := r.continues(ctx, v, old)
	switch {
	case err != nil:
		return o, err
	case same, old.Skip && v.hasGroup:
		at := markOf(old)
		at.count, at.peakCount = unknown, unknown // a copy has its own count
		o.Position = old
		o.recalled = false
		o.Note = at.note(r.server)
	case binding(old):
		o.reported = true
		err = r.memory.Lost(ctx, r.streamLoss(old))
	}
	return o, err
}

// continues reports whether a stream is the one of a position, or a copy of it, although no label says so.
func (r *reader) continues(ctx context.Context, v view, p position.Position) (bool, error) {
	at := markOf(p)
	if v.hasGroup && v.delivered == at.id {
		return true, nil
	}
	if !v.hasGroup && at.id.before(year2000) { // a producer that counts may repeat an entry by chance
		return false, nil
	}
	found, err := r.fetch(ctx, at.id)
	return !found[0].gone && found[0].hash() == at.hash, err
}

// createGroup creates the group at the position, or else where the consumer's past suggests. The reader must then align.
func (r *reader) createGroup(ctx context.Context, v view, o origin, past receive.Past) error {
	r.held = nil
	at := markOf(o.Position).id
	inStream := o.Offset != "" && v.key.Incarnation != "" && !v.endsBefore(at)
	if !inStream {
		at = r.start
	}
	if !inStream || o.Stale {
		resume, vanished, err := r.resume(ctx, past)
		if err != nil {
			return err
		}
		hadGroup := past.Joined || !past.Resume.IsZero() || o.Offset != ""
		if hadGroup && !o.reported {
			vanished.Since, vanished.OneTopic = r.since(markOf(o.Position).id), true
			err = r.memory.Lost(ctx, vanished)
		}
		if err != nil {
			return err
		}
		at = later(at, resume)
	}
	err := r.create(ctx, r.name, at)
	return cmp.Or(err, errInDoubt)
}

// resume returns where a vanished group must begin if no position says so, and the loss that this means.
func (r *reader) resume(ctx context.Context, past receive.Past) (entryID, receive.Loss, error) {
	if past.Resume.IsZero() {
		return entryID{}, loss.VanishedEarly(r.stream, r.String()), nil
	}
	vanished := loss.Vanished(r.stream, r.String(), past)
	timed, err := r.entries(ctx, year2000, lastID, 1)
	if len(timed) > 0 {
		return startID(past.Resume), vanished, err
	}
	vanished.Reason = "the " + r.String() + " has vanished, perhaps with its stream. The receiver goes on from the oldest entry " +
		"that it may lack, and handles again any that the inbox has forgotten"
	return entryID{}, vanished, err
}

package nats

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
)

// This file tells another program's work from a failover or a restore. All three leave the durable ahead of the position.
// A durable does not show who has read it. So a source that stops says that in its position, if the durable is the user's own.
//
// So the source misses a worker that runs beside it, follows a killed instance, or uses a durable that a source has
// created. It then assumes a restore, and reads the messages again. On the user's own durable, a restore can in turn
// look like another program, if the backup was taken while the source was stopped, or within five seconds after an
// instance stopped.

// stoppedNote ends the note of a position that no source has used since one stopped. Any move removes it.
const stoppedNote = " stopped"

func isStopped(p position.Position) bool { return strings.HasSuffix(p.Note, stoppedNote) }

// madeBySource reports whether a source has created the durable.
func (r *reader) madeBySource() bool {
	cfg := r.puller.cfg
	return cfg.Metadata[creatorKey] != "" || slices.Contains(cfg.PriorityGroups, priorityGroup)
}

// noteStop adds [stoppedNote] to the position, unless the durable is ahead already.
func (r *reader) noteStop(ctx context.Context) error {
	if r.madeBySource() {
		return nil
	}
	info, err := r.info(ctx)
	if err != nil {
		return err
	}
	all, err := r.tracker.Read(ctx)
	p, exists := all.Positions[r.key()]
	if !exists || p.Stale || p.Skip || p.Undecided || p.Reread {
		return err
	}
	at, err := markOf(p)
	if err != nil || at.unseen(info) > 0 {
		return err
	}
	move := r.move(p.Offset, at)
	move.Note += stoppedNote
	return r.tracker.Move(ctx, move)
}

// needsDecision reports whether another program or tool has moved the durable past a position, and no operator has said where to go on.
func (r *reader) needsDecision(v view, p position.Position) bool {
	if p.Waits() {
		return true
	}
	if r.joined || !isStopped(p) || p.Stale || p.Skip || p.Reread {
		return false
	}
	at, err := markOf(p)
	return err == nil && r.hasAcked(v, at)
}

// wait makes the reader, and all other instances, wait for an operator's decision about a position.
func (r *reader) wait(ctx context.Context, v view, p position.Position) error {
	if !p.Undecided {
		err := r.tracker.Move(ctx, p.Stay(true))
		return cmp.Or(err, position.ErrElsewhere) // the caller reads the position again
	}
	r.presence.end()
	r.undecided.Store(&p)
	at, err := markOf(p)
	r.owed.Store(minus(v.acked(), max(at.seq, v.gone)))
	return err
}

// hasAcked reports whether a client has acknowledged messages after a mark.
func (r *reader) hasAcked(v view, at mark) bool {
	dropped := r.retains(jetstream.LimitsPolicy) && v.acked() <= v.gone // the server acknowledges what it drops
	return at.unseen(v.ConsumerInfo) > 0 && !dropped
}

// replacedAhead reports whether another program or tool has taken a new durable past the position of an earlier one.
func (r *reader) replacedAhead(ctx context.Context, v view, earlier position.Position, at mark) (bool, error) {
	// A durable that began before the position may only seem new; see [mark.matches].
	handedOver := isStopped(earlier) || beforeStart(v.ConsumerInfo) >= at.seq
	if handedOver && !r.madeBySource() && r.hasAcked(v, at) {
		return true, nil
	}
	next, err := r.after(ctx, at.seq, r.filters, heads{})
	return next != nil && next.seq <= beforeStart(v.ConsumerInfo), err
}

package move

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
)

// Cancel cancels a move, even one that is running. It first reopens the source, which works even
// if the target is down. It then deletes the copy and reopens the target. Call Cancel again after
// an error. It does nothing if no move has begun.
//
// Once the comparison has succeeded, Cancel returns [ErrRefused]. Finish the move, and move back if necessary. If the
// source has since begun or finished a move to another target, Cancel frees only the target passed to it.
func Cancel(ctx context.Context, from, to *outbox.Outbox, cfg Config) error {
	m, err := newMover(from, to, cfg)
	if err != nil {
		return err
	}
	if err := m.steps(ctx, Canceling, m.glance, m.from.peek); err != nil {
		return err
	}
	if m.bypassed() {
		return m.steps(ctx, Canceling, m.to.claim, m.from.peek, func(ctx context.Context) error {
			if !m.bypassed() {
				return ErrTakenOver
			}
			return m.empty(ctx)
		})
	}
	if err := m.steps(ctx, Canceling, m.cancelable, m.safe); err != nil {
		return err
	}
	if m.from.Self == "" {
		return m.from.do(ctx, from.Check) // this may be the wrong database
	}
	if err := m.steps(ctx, Canceling, m.from.claim, m.cancelable, m.stay); err != nil {
		return err
	}
	if err := m.steps(ctx, Canceling, m.to.peek, m.clearTarget); err != nil {
		return fmt.Errorf("the source is open, but the target is not cleared: cancel again, or drop its tables: %w", err)
	}
	return nil
}

// Abandon empties and opens the target of an unfinished move whose source is gone. If the
// source still exists, it stays fenced until [Cancel]. Abandon does nothing to an outbox that
// is part of no move.
//
// Once the source may have handed the outbox over, Abandon returns [ErrRefused].
func Abandon(ctx context.Context, to *outbox.Outbox, cfg Config) error {
	m, err := newMover(to, to, cfg)
	if err != nil {
		return err
	}
	if err := m.steps(ctx, Canceling, m.to.peek, m.abandonable); err != nil {
		return err
	}
	if m.to.free() {
		return m.to.do(ctx, to.Check) // this may be the wrong database
	}
	return m.steps(ctx, Canceling, m.to.claim, m.abandonable, m.empty)
}

func (m *mover) abandonable(context.Context) error {
	switch to := m.to; {
	case to.free(), to.Phase == reserved, to.Phase == filling && (to.Undecided || to.Tables < len(tables)):
		return nil
	case to.Phase == filling:
		return refuse("the target holds a complete copy, which the source may have handed over: " +
			"finish or cancel the move with the source or its backup, or drop the target's tables")
	case to.Phase == open:
		return refuse("the target is open already: finish the move, or drop table %s_move if the source is gone", to.box.Tables().Prefix)
	}
	return refuse("the target is the source of a move: cancel that move")
}

// glanceTime bounds the wait for a target that may be down.
const glanceTime = 10 * time.Second

// glance reads the target's state, and ignores a failure.
func (m *mover) glance(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, glanceTime)
	defer cancel()
	_ = m.to.peek(ctx) // Cancel reports the error later, when it clears the target
	return nil
}

// awaited reports whether the target is fenced for this source, and not for a copy of it.
func (m *mover) awaited() bool {
	return m.to.closed() && m.to.Source == m.from.Self && m.original(m.from, m.to) == nil
}

// bypassed reports whether the source has since begun another move. The source can never return to
// the target's move, so it is safe to open the target.
func (m *mover) bypassed() bool {
	return m.awaited() && !m.from.free() && m.from.Phase != staying && !m.paired()
}

// safe fails if the source is only a copy or an older backup, which must not be opened.
func (m *mover) safe(context.Context) error {
	switch {
	case m.to.Phase == idle || m.to.Source != m.from.Self:
		return nil
	case m.to.closed():
		return m.original(m.from, m.to)
	case m.paired():
		return refuse("the target has opened, so the source is a backup from during the move: use the target, and drop the source's tables")
	}
	return nil
}

func (m *mover) cancelable(context.Context) error {
	switch m.from.Phase {
	case left:
		return refuse("%w to %s, so it is too late to cancel: finish the move, and then move back", outbox.ErrMoved, m.from.Name)
	case reserved, filling, open:
		return refuse("the source is the target of a move: name the two as that move did")
	default:
		return nil
	}
}

// stay records that the move is canceled, and only then removes the source's fence.
func (m *mover) stay(ctx context.Context) error {
	if m.from.free() {
		return nil
	}
	if err := m.from.enter(staying)(ctx); err != nil {
		return err
	}
	return m.release(ctx, m.from)
}

func (m *mover) clearTarget(ctx context.Context) error {
	if !m.awaited() {
		return nil
	}
	// Saving the source's state fails if a new move has claimed the source meanwhile.
	return m.steps(ctx, Canceling, m.to.claim, m.from.save, func(ctx context.Context) error {
		if !m.awaited() {
			return nil
		}
		return m.empty(ctx)
	})
}

// empty deletes the copy and opens the target.
func (m *mover) empty(ctx context.Context) error {
	to := m.to
	if !to.closed() {
		return nil
	}
	if to.Phase == filling {
		// Forget the move first, so that the source cannot resume it on a partly deleted copy.
		to.Move, to.Undecided = "", true
		for _, table := range tables {
			m.progress(table, 0)
			if err := to.clear(ctx, table); err != nil {
				return err
			}
		}
		if err := to.raiseSeq(ctx, 0); err != nil { // ends AllowSeq
			return err
		}
		to.state = state{Self: to.Self, Move: rand.Text(), Phase: reserved, Source: to.Source, Peer: to.Peer, Undecided: true}
		if err := to.save(ctx); err != nil {
			return err
		}
	}
	return m.release(ctx, to)
}

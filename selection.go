package outbox

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/outbox-suite/outbox/internal/selection"
)

// A Selection holds the messages that a requeue, discard or replay will change. Show it to a person, and then
// pass it to [Operator.Apply]. Messages that come to match in the meantime stay as they are.
//
// A selection locks nothing. A large one takes a few megabytes of memory and a temporary file, so close it.
// It is not safe for concurrent use.
type Selection struct {
	o             *Outbox
	action, flags string // for the audit log
	counts        selection.Counts
	unpaused      bool                               // it is an undo that races with relays
	displaced     bool                               // see [selection.Replay]
	set           *selection.Set                     // nil if a replay's cursor fixes the messages
	apply         func(context.Context) (int, error) // nil once applied or closed
}

// Len returns the number of messages.
func (s *Selection) Len() int { return s.counts.Len }

// States returns how many messages were in each state. For a replay of several states on an engine from another
// module, it is empty.
func (s *Selection) States() map[string]int { return maps.Clone(s.counts.States) }

// Notes returns what a person should know before the action. [Operator.Apply] may append to them.
func (s *Selection) Notes() (notes []string) {
	if s.unpaused {
		notes = append(notes, fmt.Sprintf("%d of the messages are not paused by topic or type, so relays may send newer ones of their keys first, and older ones twice: "+
			"`outbox pause` prevents that", s.counts.Unpaused))
	}
	if s.counts.Delayed > 0 {
		notes = append(notes, fmt.Sprintf("%d of the messages will be scheduled again, for the original due time", s.counts.Delayed))
	}
	if s.counts.Undated > 0 {
		notes = append(notes, fmt.Sprintf("%d of the messages may go out early: an older release discarded them while scheduled, "+
			"so their due time is unknown and a replay sends them now", s.counts.Undated))
	}
	if s.displaced {
		notes = append(notes, "the messages follow newer ones of their keys, because this user may not park messages: "+
			"apply `outbox schema --grants` again before the next undo")
	}
	return notes
}

// Close frees the selection. It may be called more than once.
func (s *Selection) Close() error {
	s.apply = nil
	if s.set == nil {
		return nil
	}
	return s.set.Close()
}

// Apply changes the selected messages, each at most once, and records the action. It returns their number, even
// with an error. That is below [Selection.Len] if relays or other operators got to some first. A selection can be applied once.
func (p *Operator) Apply(ctx context.Context, s *Selection) (int, error) {
	if s == nil || s.o != p.o || s.apply == nil {
		return 0, fmt.Errorf("apply: %w", &InvalidError{Field: "selection", Reason: "is used, closed or from another outbox: select the messages again"})
	}
	apply := s.apply
	s.apply = nil
	return p.record(ctx, s.action, s.flags, func() (int, error) { return apply(ctx) })
}

// source returns the outbox as a source for one command.
func (o *Outbox) source() *selection.Source {
	return selection.New(o.dialect, o.store, o.db, o.tables.Lanes)
}

// waitingSelection returns the selection of a requeue or a discard.
func (o *Outbox) waitingSelection(action string, f Filter, limit int, set *selection.Set, change func(context.Context, *selection.Set) (int, error)) *Selection {
	apply := func(ctx context.Context) (int, error) {
		n, err := change(ctx, set)
		if n > 0 {
			o.Wake() //nolint:contextcheck // the signal outlives the call
		}
		if failed, ok := errors.AsType[selection.ReadyError](err); ok {
			return n, o.wrap("discard ready messages", failed.Err)
		}
		return n, o.wrap(action, err)
	}
	return &Selection{o: o, action: action, flags: limited(f.ForParked().String(), limit), counts: set.Counts, set: set, apply: apply}
}

// A selector is SelectRequeue or SelectDiscard.
type selector func(ctx context.Context, f Filter, limit int) (*Selection, error)

// count selects messages and returns their number.
func (choose selector) count(ctx context.Context, f Filter, limit int) (int, error) {
	s, err := choose(ctx, f, max(limit, 0))
	if err != nil {
		return 0, err
	}
	return s.Len(), s.Close()
}

// change selects messages and changes them. A negative limit changes none.
func (choose selector) change(ctx context.Context, f Filter, limit int) (int, error) {
	s, err := choose(ctx, f, limit)
	if err != nil {
		return 0, err
	}
	defer s.Close() //nolint:errcheck // the result matters more than a temporary file
	return s.apply(ctx)
}

package outbox

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// A Selection holds the messages that a requeue, edit, discard, undo or replay will change. Show it to a person, and then
// pass it to [Operator.Apply]. Messages that come to match in the meantime stay as they are, except as [ReplayOptions.NewIDs] says.
//
// A selection locks nothing, and is not a snapshot. A message that changes its state while it is read may count under
// either state, and one that just comes due may be left out.
//
// A large selection takes a few megabytes of memory and a temporary file, so close it.
// Only Len and Changed are safe for concurrent use.
type Selection struct {
	o      *Outbox
	counts selection.Counts
	order  selection.Order
	filter Filter
	exact  bool // of filter
	edited int
	notes  []string
	set    *selection.Set // only for a requeue or a discard
	apply  applyFunc      // nil once applied or closed
	close  func() error

	changed   *atomic.Int64
	keptSince time.Time
}

// An applyFunc changes the selected messages, and returns their number.
type applyFunc func(context.Context, *Operator) (int, error)

// audited returns a function that calls do, and records one action unless its Operator is nil.
func audited(action, flags string, do func(context.Context) (int, error)) applyFunc {
	return func(ctx context.Context, p *Operator) (int, error) {
		if p == nil {
			return do(ctx)
		}
		return p.record(ctx, action, flags, func() (int, error) { return do(ctx) })
	}
}

// Len returns the number of messages.
func (s *Selection) Len() int { return s.counts.Len }

// Changed returns how many messages [Operator.Apply] has changed so far. Call it from another goroutine to show progress.
func (s *Selection) Changed() int { return int(s.changed.Load()) }

// States returns how many messages were in each state. For a replay of several states on an engine from another
// module, it is empty.
func (s *Selection) States() map[string]int { return maps.Clone(s.counts.States) }

// Filter returns a filter with which the same action selects these messages later, in any process. It has times in
// place of ages, and ends at the time of the selection. For an edit it is empty.
//
// Where times are not enough, it lists the ids: if the selection has reached its limit, or takes waiting messages that
// are not dead. Above 500 messages it does not, and exact is false: the filter may then come to match others.
func (s *Selection) Filter() (f Filter, exact bool) { return s.filter, s.exact }

// EditedBefore returns how many messages of an edit have the header [HeaderEdited] already. It is 0 for other actions.
func (s *Selection) EditedBefore() int { return s.edited }

// KeptSince returns zero, unless a purge may have taken messages of a replay's time span. It then returns the time since
// which the outbox has every done message. [Selection.Notes] says the same in words.
func (s *Selection) KeptSince() time.Time { return s.keptSince }

// Notes returns what a person should know before the action. [Operator.Apply] may append to them.
func (s *Selection) Notes() []string { return slices.Clone(s.notes) }

// Order says what a discard, an undo or a replay does to the order of keys. [Selection.Notes] says the same in words.
//
// An undo or a replay looks for newer published messages of each key, in any topic, and a replayed one counts as newer.
// It misses those that are not on record: they were purged, or were sent just before a relay was killed.
type Order struct {
	// Released counts the newer messages of the same keys that a discard lets go on. It may be too high for
	// a key in which another failed or paused message stays.
	Released int
	// OvertakenKeys counts the keys that have gone on: a message of the undo or replay would follow a newer one.
	// An action that leaves out such messages counts among all matches, also those beyond its limit.
	OvertakenKeys int
	// Incomplete reports whether the count may be too low, as when relays keep no published messages.
	// A discard, or a replay that leaves nothing out, also stops counting at 100,000 keys, 200,000 ready messages or 1,000,000 done ones.
	// A replay of published messages by id stops at 200 ready or done ones for each message.
	Incomplete bool
}

// Order returns the action's effect on the order of keys, as of the selection.
func (s *Selection) Order() Order {
	return Order{Released: s.order.Released, OvertakenKeys: s.order.Overtaken, Incomplete: s.order.Doubt != ""}
}

// Close frees the selection. It may be called more than once.
func (s *Selection) Close() error {
	s.apply = nil
	if s.close == nil {
		return nil
	}
	return s.close()
}

// Apply changes the selected messages, each at most once, and records the action. It returns their number, even
// with an error. That is below [Selection.Len] if relays or other operators got to some first. A selection can be applied once.
func (p *Operator) Apply(ctx context.Context, s *Selection) (int, error) {
	if s == nil || s.o != p.o || s.apply == nil {
		return 0, fmt.Errorf("apply: %w", &InvalidError{Field: "selection", Reason: "is used, closed or from another outbox: select the messages again"})
	}
	apply := s.apply
	s.apply = nil
	return apply(ctx, p)
}

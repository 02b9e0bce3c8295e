package relay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file stores the marks that crash.go reads. The driver only prepares them. The first call
// or settle that needs a mark stores it, and the others wait for that.

// marksPerBatch is about how many transactions mark a batch. Fewer would leave more suspects after a crash.
const marksPerBatch = 16

// markWatched prepares the marks of a call's watched messages. It also marks the next few, whose calls then need no transaction.
func (c *crashes) markWatched(h *hold, q *window.Queue, items []*window.Item) {
	needsMark := func(it *window.Item) bool { return it.Watched && it.Kind == window.Retry && !it.Marked() }
	if !slices.ContainsFunc(items, needsMark) {
		return
	}
	var m marking
	for _, it := range items {
		it.Watched = true // a marked message must not follow an unmarked one, which may be left
		if needsMark(it) {
			m.add(it, withReason(it, frozen.BegunText))
		}
	}
	if !q.Flow.Single() { // otherwise the next calls may not come soon
		for _, it := range q.Upcoming(items, c.markAhead, needsMark) {
			m.add(it, withReason(it, frozen.BegunText))
		}
	}
	c.attach(h, m)
}

// markSuspect prepares the mark of a suspect. It spends an attempt.
func (c *crashes) markSuspect(h *hold, it *window.Item) {
	rules := c.cfg.rules(it.Flow.Class)
	f := withReason(it, frozen.CrashedText)
	f.Attempts++
	f.Delay = c.dice.Retry(f.Attempts, rules.RetryMin, rules.RetryMax)
	var m marking
	m.add(it, f)
	c.attach(h, m)
}

// A marking is the marks that one transaction stores.
type marking struct {
	items []*window.Item
	marks []dialect.Failure
}

func (m *marking) add(it *window.Item, mark dialect.Failure) {
	m.items = append(m.items, it)
	m.marks = append(m.marks, mark)
}

// attach gives each item of a marking the function that stores it. A wait in sync.Once would stop the virtual time of tests.
func (c *crashes) attach(h *hold, m marking) {
	var begun atomic.Bool
	var err error
	done := make(chan struct{})
	store := func() error {
		first := !begun.Swap(true)
		if first {
			err = c.store(h.publishing, h.lease, m.marks)
			close(done)
		}
		<-done
		return err
	}
	for _, it := range m.items {
		it.Mark = store
	}
}

// awaitMarks returns when no mark of the items remains to be stored. If it fails, their call must not begin.
func awaitMarks(items []*window.Item) (first error) {
	for _, it := range items {
		if it.Marked() {
			err := it.Mark()
			first = cmp.Or(first, err)
		}
	}
	return first
}

// withReason returns what gives a parked message a reason, and costs it nothing.
func withReason(it *window.Item, reason string) dialect.Failure {
	return dialect.Failure{Ref: it.Row.Ref(), Attempts: it.Row.Attempts, Blocking: it.Row.KeyHash.Valid, Reason: reason}
}

// unmark returns what takes back the mark of a message that is held again. It would be a suspect otherwise.
func unmark(it *window.Item) dialect.Failure {
	return withReason(it, cmp.Or(it.Row.LastReason, frozen.UnreleasedText))
}

// storeMarks stores marks in one transaction.
func (r *Relay) storeMarks(ctx context.Context, lease dialect.Lease, marks []dialect.Failure) error {
	s := settler{relay: r, lease: lease}
	err := s.once(ctx, dialect.Settlement{FailedParked: marks}, r.cfg.Lease)
	err = r.shrink(ctx, len(marks), err)
	if err != nil && !errors.Is(err, errLeaseLost) { // the next poll or renewal reports a lost lease
		r.erred(ctx, "settle", err)
	}
	return err
}

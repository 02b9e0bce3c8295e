package redis

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/receive"
)

// longestWalk is the most entries that a reader passes to find the position. Beyond that, it asks the database.
const longestWalk = 4 * receive.Batch

// A span is a batch that leaves out no entry, with its place in the stream.
type span struct {
	batch  []record
	from   mark   // what the batch follows
	extent extent // read after the batch
}

// locate returns the span that entries begin with. That is empty if only the database knows what they follow.
func (r *reader) locate(ctx context.Context, entries []record) (span, error) {
	if len(entries) == 0 {
		return span{}, nil
	}
	first := entries[0]
	alike := until(entries, func(e record) bool { return e.gone != first.gone })
	batch, err := r.unbroken(ctx, alike)
	if err != nil {
		return span{}, err
	}
	from, arrived, err := r.walk(ctx, r.at, first.id.previous(), longestWalk) // past the other instances' entries
	if err != nil || !arrived {
		return span{}, err
	}
	e, err := r.extent(ctx)
	countedAll := from == r.at || e.intactAfter(r.at.id)
	if err != nil || !countedAll {
		return span{}, err
	}
	return span{batch, from, e}, nil
}

// storePending stores the first entries from the start of the pending list, and returns them. It locates them, unless s has done so.
func (r *reader) storePending(ctx, link context.Context, pending []record, s span) (stored []record, err error) {
	first := pending[0].id
	if !r.at.id.before(first) { // after a rewind or a lost acknowledgement
		if first != r.head {
			return nil, errInDoubt
		}
		stored = until(pending, func(e record) bool { return r.at.id.before(e.id) })
		return stored, r.store(ctx, stored, r.at, r.at)
	}
	fits := len(s.batch) == len(pending) && s.batch[0].id == first
	if !fits {
		s, err = r.locate(link, pending)
		if err != nil {
			return nil, err
		}
	}
	if len(s.batch) == 0 {
		return nil, errInDoubt
	}
	return s.batch, r.advance(ctx, s)
}

// until cuts the batch at the first entry that matches stop, and returns the part before it.
func until(batch []record, stop func(record) bool) []record {
	if i := slices.IndexFunc(batch, stop); i >= 0 {
		return batch[:i]
	}
	return batch
}

// walk moves a mark past the entries up to an id. It gives up if there are more than limit.
func (r *reader) walk(ctx context.Context, m mark, last entryID, limit int64) (_ mark, arrived bool, _ error) {
	for limit >= 0 {
		passed, err := r.readRange(ctx, m.id, last)
		if len(passed) == 0 {
			return m, true, err
		}
		m = m.past(passed)
		limit -= int64(len(passed))
	}
	return m, false, nil
}

// advance reports the entries that are gone before or in a span, and stores the others.
func (r *reader) advance(ctx context.Context, s span) error {
	count := s.extent.countBefore(s.batch)
	var losses []receive.Loss
	if s.extent.skips(s.from, count) {
		losses = append(losses, r.trimLoss(r.key, s.from, count))
	}
	fresh := slices.IndexFunc(s.batch, func(e record) bool { return s.from.peak.before(e.id) })
	if s.batch[0].gone && fresh >= 0 {
		losses = append(losses, r.pendingLoss(s.batch[fresh:]))
	}
	for _, lost := range losses {
		err := r.loseAt(ctx, s.from, lost)
		if err != nil {
			return err
		}
	}
	if count != unknown || !s.extent.known {
		s.from.count = count
	}
	return r.store(ctx, s.batch, s.from, s.from.past(s.batch))
}

// storing describes a batch that is being stored.
type storing struct {
	key         position.Key
	from, first entryID // the position, and the first entry
	to          mark
	entries     int64
}

// store stores a batch and moves the position, in one transaction.
func (r *reader) store(ctx context.Context, batch []record, from, to mark) error {
	deliveries := make([]receive.Delivery, 0, len(batch))
	for i := range batch {
		if !batch[i].gone {
			deliveries = append(deliveries, batch[i].delivery(r.stream))
		}
	}
	if len(batch) > 0 {
		defer r.stall.Begin(storing{key: r.key, from: from.id, first: batch[0].id, to: to, entries: int64(len(batch))})()
	}
	err := r.tracker.Store(ctx, deliveries, r.move(from.id.String(), to))
	if err == nil {
		r.at = to
	}
	return err
}

func (r *reader) move(from string, to mark) position.Move {
	return position.Move{Key: r.key, From: from, To: to.id.String(), Note: to.note(r.server), Asked: r.asked}
}

package redis

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/internal/position"
	"github.com/outbox-suite/outbox/receive"
)

// longestWalk is the most entries that a reader passes to find the position. Beyond that, it asks the database.
const longestWalk = 4 * receive.Batch

// storePending stores the first entries of a batch from the start of the pending list, and returns them.
func (r *reader) storePending(ctx, link context.Context, batch []record) ([]record, error) {
	first := batch[0]
	if !r.at.id.before(first.id) { // after a rewind or a lost acknowledgement
		if first.id != r.head {
			return nil, errInDoubt
		}
		batch = until(batch, func(e record) bool { return r.at.id.before(e.id) })
		return batch, r.store(ctx, batch, r.at, r.at)
	}
	batch = until(batch, func(e record) bool { return e.gone != first.gone })
	batch, err := r.unbroken(link, batch)
	if err != nil {
		return nil, err
	}
	// The entries before the batch are acknowledged, so other instances should have moved the position past them.
	from, arrived, err := r.walk(link, r.at, first.id.previous(), longestWalk)
	if err != nil {
		return nil, err
	}
	e, err := r.extent(link)
	if err != nil {
		return nil, err
	}
	countsAll := from == r.at || e.intactAfter(r.at.id)
	if !arrived || !countsAll {
		return nil, errInDoubt
	}
	return batch, r.advance(ctx, e, from, batch)
}

// until returns the entries before the first one for which stop reports true.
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

// advance stores a batch that follows a mark, and reports what is gone in between. The extent must be newer than the batch.
func (r *reader) advance(ctx context.Context, e extent, from mark, batch []record) error {
	count := e.countBefore(batch)
	var losses []receive.Loss
	if e.skips(from, count) {
		losses = append(losses, r.trimLoss(from, count))
	}
	if batch[0].gone {
		losses = append(losses, r.pendingLoss(batch))
	}
	for _, lost := range losses {
		err := r.loseAt(ctx, from, lost)
		if err != nil {
			return err
		}
	}
	if count != unknown || !e.known {
		from.count = count
	}
	return r.store(ctx, batch, from, from.past(batch))
}

// store stores a batch and moves the position, in one transaction.
func (r *reader) store(ctx context.Context, batch []record, from, to mark) error {
	deliveries := make([]receive.Delivery, 0, len(batch))
	for i := range batch {
		if !batch[i].gone {
			deliveries = append(deliveries, batch[i].delivery(r.stream))
		}
	}
	err := r.tracker.Store(ctx, deliveries, r.move(from.id.String(), to))
	if err == nil {
		r.at = to
	}
	return err
}

func (r *reader) move(from string, to mark) position.Move {
	return position.Move{Key: r.key, From: from, To: to.id.String(), Note: to.note(r.server)}
}

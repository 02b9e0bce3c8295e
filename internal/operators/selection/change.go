package selection

import (
	"context"
	"maps"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
)

// Requeue requeues the messages of a set that are still in their state. It returns their number, even with an error.
func (s *Source) Requeue(ctx context.Context, set *Set) (int, error) {
	return s.change(ctx, set, func(ctx context.Context, step []entry) (int, error) {
		var revived int
		if set.reorder {
			var err error
			if revived, err = s.allowReorder(ctx, step); err != nil {
				return revived, err
			}
		}
		n, err := s.changeParked(ctx, step, entry.unchanged, s.engine.Requeue)
		return revived + n, err
	})
}

// Discard discards the messages of a set that still wait. It returns their number, even with an error.
func (s *Source) Discard(ctx context.Context, set *Set) (int, error) {
	return s.change(ctx, set, func(ctx context.Context, step []entry) (total int, err error) {
		// A relay may move a message between two statements here: from scheduled to ready, and from there to parked.
		for pass := 0; pass < 2 && total < len(step); pass++ {
			ready, err := s.discardReady(ctx, step)
			total += ready
			if err != nil {
				return total, err
			}
			if total == len(step) {
				break
			}
			parked, err := s.changeParked(ctx, step, entry.discardable, s.engine.Discard)
			total += parked
			if err != nil {
				return total, err
			}
		}
		return total, nil
	})
}

// is reports whether r is the selected message, wherever it waits now. Other messages may have the same id.
func (e entry) is(r *Row) bool {
	if e.Seq == 0 {
		return r.Created == e.Created && (r.Seq == 0 || r.At > e.At)
	}
	return r.Seq == e.Seq
}

// unchanged reports whether r is the selected message in the same state, and has not died again.
func (e entry) unchanged(r *Row) bool {
	return e.is(r) && r.State == states[e.State] && (r.State != dialect.Dead || r.At == e.At)
}

// discardable reports whether r is the selected message, unless someone has requeued it since it was dead.
func (e entry) discardable(r *Row) bool {
	if states[e.State] == dialect.Dead {
		return e.unchanged(r)
	}
	return e.is(r)
}

// change calls do for each step of a set, and adds up the results.
func (s *Source) change(ctx context.Context, set *Set, do func(context.Context, []entry) (int, error)) (total int, _ error) {
	for step, err := range set.steps() {
		if err != nil {
			return total, err
		}
		err = inParts(ctx, s, &s.writes, step, func(part []entry) error {
			n, err := batchsize.Finish(ctx, func(ctx context.Context) (int, error) { return do(ctx, part) })
			s.Changed.Add(int64(n))
			total += n
			return err
		})
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// locate returns the entries' rows in a table, in the entries' order. It also returns all rows of their ids.
func (s *Source) locate(ctx context.Context, table dialect.Table, step []entry, match func(entry, *Row) bool) (found []Row, all map[[16]byte][]Row, err error) {
	all = make(map[[16]byte][]Row)
	for _, e := range step {
		all[e.ID] = nil
	}
	rows, err := s.byID(ctx, table, Filter{}, slices.Collect(maps.Keys(all)))
	for _, r := range rows {
		all[r.ID] = append(all[r.ID], r)
	}
	for _, e := range step {
		i := slices.IndexFunc(all[e.ID], func(r Row) bool { return match(e, &r) })
		if i >= 0 {
			found = append(found, all[e.ID][i])
		}
	}
	return found, all, err
}

func (s *Source) discardReady(ctx context.Context, step []entry) (total int, err error) {
	var rows []Row
	var scheduled []entry
	for _, e := range step {
		switch states[e.State] {
		case dialect.Ready:
			rows = append(rows, Row{ID: e.ID, Lane: int(e.Rank[0]), Seq: e.Seq})
		case dialect.Scheduled:
			scheduled = append(scheduled, e)
		}
	}
	surfaced, _, err := s.locate(ctx, dialect.ReadyTable, scheduled, entry.is)
	if err != nil {
		return 0, err
	}
	for _, lane := range byLane(append(rows, surfaced...)) {
		slices.SortFunc(lane, compareWaiting)
		refs := make([]dialect.Ref, len(lane))
		for i := range lane {
			refs[i] = dialect.Ref{Place: lane[i].Seq, ID: lane[i].ID}
		}
		n, err := s.engine.DiscardReady(ctx, s.db, lane[0].Lane, refs)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// A parkedChange is a store's Requeue or Discard.
type parkedChange func(ctx context.Context, db dialect.DB, f dialect.Filter, limit int) (int, error)

// changeParked applies do to the entries' parked rows. It names a row by its id, and also by its pos if it has a twin.
func (s *Source) changeParked(ctx context.Context, step []entry, match func(entry, *Row) bool, do parkedChange) (total int, err error) {
	rows, all, err := s.locate(ctx, dialect.ParkedTable, step, match)
	if err != nil {
		return 0, err
	}
	twin := func(r Row) bool { return len(all[r.ID]) > 1 }
	for _, part := range split(rows, func(a, b Row) bool { return twin(a) || twin(b) }) {
		f := dialect.Filter{IDs: idsOf(part)}
		if twin(part[0]) {
			f.States, f.Pos = []string{part[0].State}, part[0].Pos
		} else if !slices.ContainsFunc(part, func(r Row) bool { return r.State != dialect.Dead }) {
			f.States = []string{dialect.Dead} // checked again under the lane row's lock
		}
		n, err := do(ctx, s.db, f, len(part))
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

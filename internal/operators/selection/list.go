package selection

import (
	"cmp"
	"context"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// ListParked returns the next parked messages that match f, as [dialect.Operator.Parked] does.
func (s *Source) ListParked(ctx context.Context, f Filter, after int64, limit int) (list []dialect.Parked, _ error) {
	if f.Plain() {
		return s.engine.Parked(ctx, s.db, f.Filter, after, limit)
	}
	err := s.WalkParked(ctx, f, after, limit, func(p dialect.Parked) error {
		list = append(list, p)
		return nil
	})
	return list, err
}

// WalkParked passes up to limit matching messages (0 means all) with a pos above after to visit.
// It learns their sizes first, so that it holds few payloads at a time.
func (s *Source) WalkParked(ctx context.Context, f Filter, after int64, limit int, visit func(dialect.Parked) error) error {
	begun, err := s.tables.Now(ctx)
	if err != nil {
		return err
	}
	s.reach = limit
	var matches []Row
	listed := 0
	flush := func() error {
		steps, err := SplitByStored(ctx, s, matches, func(r Row) [16]byte { return r.ID })
		matches = nil
		for i := 0; i < len(steps) && err == nil; i++ {
			var whole []dialect.Parked
			whole, err = s.wholeParked(ctx, f.Filter, steps[i])
			listed += len(whole)
			for j := 0; j < len(whole) && err == nil; j++ {
				err = visit(whole[j])
			}
		}
		return err
	}
	walkErr := s.walk(ctx, f, begun, after, func(r *Row) bool {
		matches = append(matches, *r)
		if len(matches) == Step || listed+len(matches) == limit {
			err = flush()
		}
		return err == nil && (limit == 0 || listed < limit)
	})
	if err = cmp.Or(err, stopped(walkErr)); err != nil {
		return err
	}
	return flush()
}

// CountParked counts the parked messages that match f, up to limit (0 means all). It reads no payload.
func (s *Source) CountParked(ctx context.Context, f Filter, limit int) (n int, _ error) {
	begun, err := s.tables.Now(ctx)
	if err != nil {
		return 0, err
	}
	s.reach = limit
	err = s.walk(ctx, f, begun, 0, func(*Row) bool {
		n++
		return n != limit
	})
	return n, stopped(err)
}

// wholeParked returns the whole messages of the rows that still match f. It takes one read, unless other messages
// have the same ids.
func (s *Source) wholeParked(ctx context.Context, f dialect.Filter, rows []Row) (list []dialect.Parked, _ error) {
	for len(rows) > 0 {
		f.IDs = distinct(idsOf(rows))
		page, err := s.engine.Parked(ctx, s.db, f, rows[0].Pos-1, len(rows))
		if err != nil || len(page) == 0 {
			return list, err
		}
		for _, p := range page {
			wanted := slices.ContainsFunc(rows, func(r Row) bool { return r.Pos == p.Pos })
			if wanted {
				list = append(list, p)
			}
		}
		last := page[len(page)-1].Pos
		rows = slices.DeleteFunc(rows, func(r Row) bool { return r.Pos <= last })
	}
	return list, nil
}

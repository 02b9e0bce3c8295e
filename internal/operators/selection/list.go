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
	begun, err := s.tables.Now(ctx)
	if err != nil {
		return nil, err
	}
	var matches []Row
	var readErr error
	walkErr := s.walk(ctx, f, begun, after, func(r *Row) bool {
		matches = append(matches, *r)
		if len(matches) == min(Step, limit-len(list)) {
			list, readErr = s.appendParked(ctx, list, f.Filter, matches)
			matches = nil
		}
		return readErr == nil && len(list) < limit
	})
	err = cmp.Or(readErr, stopped(walkErr))
	if err != nil {
		return nil, err
	}
	return s.appendParked(ctx, list, f.Filter, matches)
}

// CountParked counts the parked messages that match f, up to limit (0 means all). It reads no payload.
func (s *Source) CountParked(ctx context.Context, f Filter, limit int) (n int, _ error) {
	begun, err := s.tables.Now(ctx)
	if err != nil {
		return 0, err
	}
	err = s.walk(ctx, f, begun, 0, func(*Row) bool {
		n++
		return n != limit
	})
	return n, stopped(err)
}

// appendParked appends the whole messages of the rows that still match f. It takes one read, unless other messages
// have the same ids.
func (s *Source) appendParked(ctx context.Context, list []dialect.Parked, f dialect.Filter, rows []Row) ([]dialect.Parked, error) {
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

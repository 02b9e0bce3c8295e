package selection

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// The done table has no index for a filter. So each statement searches one window of time, and is short even if few rows
// match. A window never splits the rows of one instant, which come from one settle.

// windowRows is the default of [Source.Window].
const windowRows = 10 * pageRows

// inWindow calls search with a cursor whose Edge ends a window of up to rows rows. The function search returns where it
// has stopped, or nil at the edge. The result is the cursor for the next call, or nil after the last window.
func (s *Source) inWindow(ctx context.Context, at *dialect.Cursor, rows int, search func() (*dialect.Cursor, error)) (next *dialect.Cursor, err error) {
	if at.Edge == 0 {
		at.Edge, err = s.tables.DoneEdge(ctx, *at, rows)
	}
	if err == nil {
		next, err = search()
	}
	if err != nil {
		at.Edge = 0 // the next try may need a smaller window
		return nil, err
	}
	if next == nil && at.Edge < at.Until {
		next = new(*at)
		next.DoneAt, next.Pos, next.Edge = at.Edge, 0, 0
	}
	return next, nil
}

// windows passes the done rows after q's cursor to visit, a page at a time. The caller checks q's conditions.
func (s *Source) windows(ctx context.Context, q Request, visit func([]Row) error) error {
	tables := s.tables.Checking(q.Headers)
	read := tables.Done
	if q.Failed || q.Error != "" {
		read = tables.DoneWithReason
	}
	return s.windowsOf(ctx, q.Cursor, func(at dialect.Cursor, limit int) ([]Row, error) { return read(ctx, q.Filter.Filter, at, limit) }, visit)
}

// windowsOf is like windows for any list of done rows.
func (s *Source) windowsOf(ctx context.Context, start dialect.Cursor, read func(at dialect.Cursor, limit int) ([]Row, error), visit func([]Row) error) error {
	for at := &start; at != nil; {
		var page []Row
		var next *dialect.Cursor
		err := s.try(ctx, &s.reads, s.nextRead(s.Window), func(rows int) (err error) {
			limit := min(rows, pageRows)
			next, err = s.inWindow(ctx, at, rows, func() (_ *dialect.Cursor, err error) {
				page, err = read(dialect.Cursor{DoneAt: at.DoneAt, Pos: at.Pos, Until: at.Edge}, limit)
				if len(page) < limit {
					return nil, err
				}
				return new(past(*at, &page[limit-1])), err
			})
			return err
		})
		if err == nil && len(page) > 0 {
			err = visit(page)
		}
		if err != nil {
			return err
		}
		at = next
	}
	return nil
}

// past returns a cursor that has passed a done row.
func past(at dialect.Cursor, r *Row) dialect.Cursor {
	at.DoneAt, at.Pos = r.At, r.Pos
	return at
}

package selection

import (
	"context"
	"maps"

	"github.com/outbox-suite/outbox/dialect"
)

// ListDone returns up to limit matching done rows after q's cursor (0 means all), and the position of the next page,
// or "" if there is none. Unlike a replay, it lists each row of an id. The source must be full.
func (s *Source) ListDone(ctx context.Context, q Request, limit int) (list []Row, next string, err error) {
	err = s.windows(ctx, q, func(page []Row) error {
		for i := range page {
			if !q.matches(ctx, &page[i], q.Cursor.Begun) {
				continue
			}
			if limit > 0 && len(list) == limit {
				next = q.position(past(q.Cursor, &list[limit-1]))
				return errEnough
			}
			list = append(list, page[i])
		}
		return nil
	})
	return list, next, stopped(err)
}

// DoneContents returns the content of done rows by their pos, unless they were purged or erased meanwhile. The rows of
// one id may differ, since a replayed message can be edited.
func (s *Source) DoneContents(ctx context.Context, rows []Row, payload bool) (map[int64]dialect.Content, error) {
	all := make(map[int64]dialect.Content)
	return all, inParts(ctx, s, &s.lookups, distinct(idsOf(rows)), func(ids [][16]byte) error {
		part, err := s.tables.DoneContents(ctx, ids, payload)
		if err == nil {
			maps.Copy(all, part)
		}
		return err
	})
}

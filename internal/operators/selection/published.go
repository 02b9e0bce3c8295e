package selection

import (
	"context"
	"maps"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// ListDone passes up to limit matching done rows after q's cursor (0 means all) to visit, a page at a time. It returns
// the position after them, or "" if no more match. Unlike a replay, it lists each row of an id. The source must be full.
func (s *Source) ListDone(ctx context.Context, q Request, limit int, visit func([]Row) error) (next string, _ error) {
	if limit > 0 {
		s.reach = limit + 1
	}
	listed, last := 0, q.Cursor
	err := s.windows(ctx, q, func(page []Row) error {
		page = slices.DeleteFunc(page, func(r Row) bool { return !q.matches(ctx, &r, q.Cursor.Begun) })
		more := limit > 0 && listed+len(page) > limit
		if more {
			page = page[:limit-listed]
		}
		if len(page) > 0 {
			listed, last = listed+len(page), past(last, &page[len(page)-1])
			if err := visit(page); err != nil {
				return err
			}
		}
		if more {
			next = q.position(last)
			return errEnough
		}
		return nil
	})
	return next, stopped(err)
}

// LastDone passes the last limit rows that q would replay (0 means all) to visit, a page at a time. It returns
// how many rows match.
func (s *Source) LastDone(ctx context.Context, q Request, limit int, visit func([]Row) error) (total int, _ error) {
	var last [][16]byte
	err := s.donePages(ctx, q, func(page []Row) error {
		total += len(page)
		if limit == 0 {
			return visit(page)
		}
		last = append(last, idsOf(page)...)
		last = last[max(0, len(last)-limit):]
		return nil
	})
	for q.IDs = range slices.Chunk(last, Step) {
		if err == nil {
			err = s.donePages(ctx, q, visit)
		}
	}
	return total, err
}

// payloadBytes is the size at which a read of payloads takes no further row.
const payloadBytes = 4 << 20

// WithContent passes done rows and their content to visit, unless they were purged or erased meanwhile.
// It learns the sizes first, so that it holds few payloads at a time.
func (s *Source) WithContent(ctx context.Context, rows []Row, payload bool, visit func(*Row, dialect.Content) error) error {
	sizes, err := s.doneContents(ctx, rows, false)
	if err != nil {
		return err
	}
	var held int64
	parts := split(rows, func(r, _ Row) bool {
		held = held%payloadBytes + min(sizes[r.Pos].Size, payloadBytes)
		return held >= payloadBytes
	})
	for _, part := range parts {
		contents := sizes
		if payload {
			if contents, err = s.doneContents(ctx, part, true); err != nil {
				return err
			}
		}
		for i := range part {
			if content, kept := contents[part[i].Pos]; kept {
				if err := visit(&part[i], content); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// doneContents returns the content of done rows by their pos. The rows of one id may differ, since a replayed message can be edited.
func (s *Source) doneContents(ctx context.Context, rows []Row, payload bool) (map[int64]dialect.Content, error) {
	all := make(map[int64]dialect.Content)
	return all, inParts(ctx, s, &s.lookups, distinct(idsOf(rows)), func(ids [][16]byte) error {
		part, err := s.tables.DoneContents(ctx, ids, payload)
		if err == nil {
			maps.Copy(all, part)
		}
		return err
	})
}

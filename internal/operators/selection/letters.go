package selection

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// PartID returns the id of a part of an oversized message, given that of the first. It is stored, so it must never change.
func PartID(first uuid.UUID, part int) uuid.UUID {
	if part == 0 {
		return first
	}
	return uuid.NewSHA1(first, fmt.Append(nil, part))
}

// readLetters sets the Letter and the Arrival of the undecodable rows, which are all from one table.
func (s *Source) readLetters(ctx context.Context, table dialect.Table, rows []Row) error {
	type place struct {
		id  [16]byte
		pos int64
	}
	var ids [][16]byte
	for i := range rows {
		if rows[i].Undecodable {
			ids = append(ids, rows[i].ID)
		}
	}
	letters := make(map[place]Row)
	err := inParts(ctx, s, &s.lookups, distinct(ids), func(part [][16]byte) error {
		found, err := s.tables.WithLetters().Lookup(ctx, table, dialect.Filter{IDs: part})
		for i := range found {
			letters[place{found[i].ID, found[i].Pos}] = found[i]
		}
		return err
	})
	for i := range rows {
		if rows[i].Undecodable {
			found := letters[place{rows[i].ID, rows[i].Pos}]
			rows[i].Letter, rows[i].Arrival = found.Letter, found.Arrival
		}
	}
	return err
}

// otherParts returns the waiting parts of the same messages as the given ones, without those.
func (s *Source) otherParts(ctx context.Context, parts []Row) (others []Row, err error) {
	if len(parts) == 0 {
		return nil, nil
	}
	ids, err := s.otherPartIDs(ctx, parts)
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	waiting := make(map[[16]byte]Row) // a walk may find a part twice
	err = s.walkParts(ctx, dialect.Filter{IDs: ids}, func(r *Row) bool {
		waiting[r.ID] = *r
		return true
	})
	return slices.Collect(maps.Values(waiting)), err
}

// otherPartIDs returns the ids that the given parts lack to make up whole messages.
//
// A part's id is a hash of the first part's. So if that one is not given, it takes a search of the undecodable messages.
func (s *Source) otherPartIDs(ctx context.Context, parts []Row) (others [][16]byte, err error) {
	unmatched := make(map[[16]byte]bool)
	for _, id := range idsOf(parts) {
		unmatched[id] = true
	}
	// match takes the message of r, if r is its first part and any part is given. It reports whether given parts remain.
	match := func(r *Row) bool {
		var lacking [][16]byte
		before := len(unmatched)
		for i := 0; r.Letter.Part == 0 && i < r.Letter.Parts; i++ {
			if id := PartID(r.ID, i); unmatched[id] {
				delete(unmatched, id)
			} else {
				lacking = append(lacking, id)
			}
		}
		if len(unmatched) < before {
			others = append(others, lacking...)
		}
		return len(unmatched) > 0
	}
	for i := range parts {
		if !match(&parts[i]) {
			return others, nil
		}
	}
	var search dialect.Filter
	if len(parts) == 1 {
		search.Key, search.Topic = parts[0].Key, parts[0].Topic
	}
	err = s.walkParts(ctx, search, match)
	return others, err
}

// walkParts passes the waiting parts that match f to visit, until that returns false.
func (s *Source) walkParts(ctx context.Context, f dialect.Filter, visit func(*Row) bool) error {
	f.Type, f.States = frozen.UndecodableType, []string{dialect.Ready, dialect.Retry, dialect.Shelved, dialect.Held, dialect.Dead}
	now, err := s.tables.Now(ctx)
	if err != nil {
		return err
	}
	return stopped(s.walk(ctx, Filter{Filter: f}, now, 0, func(r *Row) bool { return r.Letter.Parts == 0 || visit(r) }))
}

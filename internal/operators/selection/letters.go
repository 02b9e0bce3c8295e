package selection

import (
	"context"
	"fmt"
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

// readLetters sets the Letter of the undecodable rows, which are all from one table.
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
	letters := make(map[place]frozen.Letter)
	err := inParts(ctx, s, &s.lookups, distinct(ids), func(part [][16]byte) error {
		found, err := s.tables.WithLetters().Lookup(ctx, table, dialect.Filter{IDs: part})
		for i := range found {
			letters[place{found[i].ID, found[i].Pos}] = found[i].Letter
		}
		return err
	})
	for i := range rows {
		rows[i].Letter = letters[place{rows[i].ID, rows[i].Pos}]
	}
	return err
}

// otherParts returns the waiting parts of the same messages as the given ones, without those.
//
// A part's id is a hash of the first part's. So it takes a list of all undecodable messages to find that one.
func (s *Source) otherParts(ctx context.Context, parts []Row) (others []Row, err error) {
	if len(parts) == 0 {
		return nil, nil
	}
	waiting := make(map[[16]byte]Row)
	all := Filter{Filter: dialect.Filter{Type: frozen.UndecodableType, States: []string{dialect.Ready, dialect.Retry, dialect.Shelved, dialect.Held, dialect.Dead}}}
	now, err := s.tables.Now(ctx)
	if err != nil {
		return nil, err
	}
	err = s.walk(ctx, all, now, 0, func(r *Row) bool {
		if r.Letter.Parts > 0 {
			waiting[r.ID] = *r
		}
		return true
	})
	given := make(map[[16]byte]bool)
	for _, id := range idsOf(parts) {
		given[id] = true
	}
	for first := range waiting {
		letter := waiting[first].Letter
		if letter.Part > 0 {
			continue
		}
		ids := make([][16]byte, letter.Parts)
		for i := range ids {
			ids[i] = PartID(first, i)
		}
		if !slices.ContainsFunc(ids, func(id [16]byte) bool { return given[id] }) {
			continue
		}
		for _, id := range ids {
			if r, waits := waiting[id]; waits && !given[id] {
				others = append(others, r)
			}
		}
	}
	return others, err
}

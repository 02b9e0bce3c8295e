package selection

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/keyorder"
)

// Undecodable passes the waiting messages that a receiver could decode again to visit. It may pass one twice.
func (s *Source) Undecodable(ctx context.Context, visit func(*Row)) error {
	now, err := s.tables.Now(ctx)
	if err != nil {
		return err
	}
	f := Filter{Filter: dialect.Filter{Type: frozen.UndecodableType, States: []string{dialect.Ready, dialect.Retry, dialect.Shelved, dialect.Dead}}}
	return s.walk(ctx, f, now, 0, func(r *Row) bool {
		if !r.Erased && !r.Letter.Final {
			visit(r)
		}
		return true
	})
}

// Waiting returns the ready and parked rows of ids with their content, in groups of a bounded size that keep the ids' order.
// It skips those that are gone.
func (s *Source) Waiting(ctx context.Context, ids [][16]byte, visit func([]*dialect.Parked) error) error {
	tables := []dialect.Table{dialect.ReadyTable, dialect.ParkedTable} // in the order in which messages move
	for some := range slices.Chunk(ids, Step) {
		sizes, err := s.sizes(ctx, some, tables...)
		if err != nil {
			return err
		}
		for _, step := range stepsOf(some, func(id [16]byte) int { return sizes[id] }) {
			rows := make(map[[16]byte]*dialect.Parked)
			for _, table := range tables {
				found, err := s.Messages(ctx, table, step)
				if err != nil {
					return err
				}
				for _, m := range found {
					rows[m.ID] = m
				}
			}
			var list []*dialect.Parked
			for _, id := range step {
				if m := rows[id]; m != nil {
					list = append(list, m)
				}
			}
			if err := visit(list); err != nil {
				return err
			}
		}
	}
	return nil
}

// RecordedSince returns a time since which the done table has every published message, as far as purges and relays have said.
func (s *Source) RecordedSince(ctx context.Context) (int64, error) {
	gaps, err := control.ReadGaps(ctx, s.engine, s.db)
	return max(gaps.Purged, gaps.Unkept), err
}

// NoteAhead notes the keys' messages that stay ahead of one that is stored now: those that wait, and those that were
// published since a time. It returns the time from which a later call must look.
func (s *Source) NoteAhead(ctx context.Context, ahead keyorder.Ahead[int64], keys []int64, since int64) (next int64, _ error) {
	now, err := s.tables.Now(ctx)
	if err != nil {
		return 0, err
	}
	wanted := make(places, len(keys))
	for _, key := range keys {
		wanted[key] = 0
	}
	return now - settleTime.Microseconds(), s.rowsOfKeys(ctx, wanted, make(map[int]int64), since, func(page []Row) error {
		for i := range page {
			r := &page[i]
			if _, ok := wanted[r.KeyHash]; ok && r.Key.Valid && !r.Dropped() && !r.Undecodable {
				ahead.Note(r.KeyHash, r.Arrival.Or(r.Seq, r.Created).Seq)
			}
		}
		return nil
	})
}

// SetHeader sets a header of parked messages to each one's value, which requeues the dead ones. It skips those that have
// changed or were erased, and returns the number of dead ones that it has requeued.
func (s *Source) SetHeader(ctx context.Context, list []*dialect.Parked, name string, value func(*dialect.Parked) string) (revived int, _ error) {
	for _, step := range LaneSteps(list, func(m *dialect.Parked) (lane, size int) { return m.Lane, len(m.Headers) + len(m.Payload) }) {
		var edits []dialect.Edit
		for _, m := range step {
			headers := make(map[string]string)
			if m.State == dialect.Ready || json.Unmarshal([]byte(m.Headers), &headers) != nil {
				continue
			}
			headers[name] = value(m)
			encoded, _ := json.Marshal(headers) //nolint:errchkjson // strings always encode
			edits = append(edits, dialect.Edit{Old: m, Headers: string(encoded), Payload: m.Payload})
		}
		for len(edits) > 0 {
			n, err := s.edit(ctx, edits, func(done []dialect.Edit) {
				for _, e := range done {
					if e.Old.State == dialect.Dead {
						revived++
					}
				}
			})
			edits = edits[n:]
			if late, ok := errors.AsType[*dialect.EditError](err); ok && errors.Is(err, dialect.ErrChanged) {
				edits = slices.DeleteFunc(edits, func(e dialect.Edit) bool { return slices.Contains(late.Rows, e.Old.Ref()) })
			} else if err != nil {
				return revived, err
			}
		}
	}
	return revived, nil
}

// MakeDue ends the wait of retries.
func (s *Source) MakeDue(ctx context.Context, ids [][16]byte) error {
	return inParts(ctx, s, &s.writes, ids, func(part [][16]byte) error {
		_, err := s.engine.Requeue(ctx, s.db, dialect.Filter{IDs: part, States: []string{dialect.Retry}}, len(part))
		return err
	})
}

// allowReorder lets a step's undecodable messages go behind newer ones. It returns the number of those that this has requeued.
func (s *Source) allowReorder(ctx context.Context, step []entry) (revived int, _ error) {
	letters := slices.DeleteFunc(slices.Clone(step), func(e entry) bool { return !e.Undecodable })
	rows, _, err := s.locate(ctx, dialect.ParkedTable, letters, entry.unchanged)
	if err != nil {
		return 0, err
	}
	err = s.Waiting(ctx, idsOf(rows), func(list []*dialect.Parked) error {
		n, err := s.SetHeader(ctx, list, frozen.OrderHeader, func(*dialect.Parked) string { return frozen.AnyOrder })
		revived += n
		return err
	})
	return revived, err
}

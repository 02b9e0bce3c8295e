package selection

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// stepBytes is the most bytes of payloads and headers in a step, unless it has only one message.
const stepBytes = 4 << 20

// Steps groups items into steps of up to [Step] items and [stepBytes]. It yields the items before an error first.
func Steps[T any](items iter.Seq2[T, error], size func(T) int) iter.Seq2[[]T, error] {
	return func(yield func([]T, error) bool) {
		var step []T
		bytes := 0
		for item, err := range items {
			if len(step) > 0 && (err != nil || len(step) == Step || bytes+size(item) > stepBytes) {
				if !yield(step, nil) {
					return
				}
				step, bytes = nil, 0
			}
			if err != nil {
				yield(nil, err)
				return
			}
			step, bytes = append(step, item), bytes+size(item)
		}
		if len(step) > 0 {
			yield(step, nil)
		}
	}
}

// stepsOf is like [Steps] for a list.
func stepsOf[T any](list []T, size func(T) int) (steps [][]T) {
	items := func(yield func(T, error) bool) {
		for _, item := range list {
			if !yield(item, nil) {
				return
			}
		}
	}
	for step := range Steps(items, size) { //nolint:errcheck // a list yields no error
		steps = append(steps, step)
	}
	return steps
}

// LaneSteps groups a list into steps that each lie in one lane. It keeps the order within a lane.
func LaneSteps[T any](list []T, describe func(T) (lane, size int)) (steps [][]T) {
	lanes := make(map[int][]T)
	for _, item := range list {
		lane, _ := describe(item)
		lanes[lane] = append(lanes[lane], item)
	}
	for _, lane := range slices.Sorted(maps.Keys(lanes)) {
		steps = append(steps, stepsOf(lanes[lane], func(item T) int { _, size := describe(item); return size })...)
	}
	return steps
}

// SplitByStored splits a list into steps by the size of the parked messages that its items name.
func SplitByStored[T any](ctx context.Context, s *Source, list []T, id func(T) [16]byte) ([][]T, error) {
	ids := make([][16]byte, len(list))
	for i := range list {
		ids[i] = id(list[i])
	}
	sizes, err := s.sizes(ctx, ids, dialect.ParkedTable)
	if err != nil {
		return nil, err
	}
	return stepsOf(list, func(item T) int { return sizes[id(item)] }), nil
}

// sizes returns the bytes that each id has in the last of the tables that has it.
func (s *Source) sizes(ctx context.Context, ids [][16]byte, tables ...dialect.Table) (map[[16]byte]int, error) {
	sizes := make(map[[16]byte]int)
	for _, table := range tables {
		err := inParts(ctx, s, &s.lookups, ids, func(part [][16]byte) error {
			found, err := s.tables.Sizes(ctx, table, part)
			maps.Copy(sizes, found)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

// Messages returns a table's rows of a step's ids as they are stored, with their content, in pos order.
func (s *Source) Messages(ctx context.Context, table dialect.Table, ids [][16]byte) (all []*dialect.Parked, err error) {
	err = inParts(ctx, s, &s.lookups, distinct(ids), func(part [][16]byte) error {
		list, err := s.tables.Messages(ctx, table, part)
		for i := 0; i < len(list) && err == nil; i++ {
			all = append(all, &list[i])
		}
		return err
	})
	slices.SortFunc(all, func(a, b *dialect.Parked) int { return cmp.Compare(a.Pos, b.Pos) })
	return all, err
}

// ToEdit returns the parked rows of a step's ids with their content, by id. If an id has dead rows, an edit means those, so ToEdit leaves out the others.
func (s *Source) ToEdit(ctx context.Context, ids [][16]byte) (map[[16]byte][]*dialect.Parked, error) {
	list, err := s.Messages(ctx, dialect.ParkedTable, ids)
	rows := make(map[[16]byte][]*dialect.Parked, len(list))
	for _, m := range list {
		switch others := rows[m.ID]; {
		case len(others) == 0 || (m.State == dialect.Dead) == (others[0].State == dialect.Dead):
			rows[m.ID] = append(others, m)
		case m.State == dialect.Dead:
			rows[m.ID] = []*dialect.Parked{m}
		}
	}
	return rows, err
}

// HavePayloads reports which messages have the given payloads, in the row that [dialect.Viewer.ViewContent] shows.
func (s *Source) HavePayloads(ctx context.Context, payloads map[[16]byte][]byte) (map[[16]byte]bool, error) {
	have, ids := make(map[[16]byte]bool), slices.Collect(maps.Keys(payloads))
	for _, table := range []dialect.Table{dialect.ReadyTable, dialect.ParkedTable, dialect.DoneTable} {
		err := inParts(ctx, s, &s.lookups, ids, func(part [][16]byte) error {
			same, err := s.tables.ComparePayloads(ctx, table, part, payloads)
			maps.Copy(have, same)
			return err
		})
		if err != nil {
			return nil, err
		}
		ids = slices.DeleteFunc(ids, func(id [16]byte) bool { _, found := have[id]; return found })
	}
	return have, nil
}

// Edit makes a step's edits of one lane, in order. It returns how many it has made, even with an error.
func (s *Source) Edit(ctx context.Context, edits []dialect.Edit) (int, error) {
	return s.edit(ctx, edits, func(done []dialect.Edit) { s.Changed.Add(int64(len(done))) })
}

// edit is like [Source.Edit], and passes each transaction's edits to report.
func (s *Source) edit(ctx context.Context, edits []dialect.Edit, report func([]dialect.Edit)) (total int, err error) {
	err = inParts(ctx, s, &s.writes, edits, func(part []dialect.Edit) error {
		err := s.engine.Edit(ctx, s.db, part...)
		if err == nil {
			total += len(part)
			report(part)
		}
		return err
	})
	return total, err
}

package sqlstore

import (
	"context"
	"database/sql"
	"maps"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// An InsertIDs records all ids or none. It reports false if one is a duplicate, and leaves tx usable.
type InsertIDs func(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (inserted bool, err error)

// A Recorder is an inbox that works on single ids and on many.
type Recorder interface {
	dialect.Inbox
	RecordedAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) (recorded []bool, err error)
}

// RecordTogether is RecordAll for a server that does not say which ids of an insert are duplicates. After a duplicate, it
// reads which ids are recorded, and inserts the rest.
func RecordTogether(ctx context.Context, in Recorder, insert InsertIDs, tx dialect.Tx, consumer string, ids []string) ([]bool, error) {
	inserted, err := insert(ctx, tx, consumer, ids)
	if err != nil {
		return nil, err
	}
	if inserted {
		return slices.Repeat([]bool{true}, len(ids)), nil
	}
	plain, canRead := tx.(*sql.Tx)
	if !canRead {
		return RecordEach(ctx, in, tx, consumer, ids)
	}
	old, err := in.RecordedAll(ctx, plain, consumer, ids)
	if err != nil {
		return nil, err
	}
	fresh := make([]bool, len(ids))
	var rest []string
	for i, recorded := range old {
		fresh[i] = !recorded
		if fresh[i] {
			rest = append(rest, ids[i])
		}
	}
	if len(rest) == 0 {
		return fresh, nil
	}
	inserted, err = insert(ctx, tx, consumer, rest)
	if err != nil {
		return nil, err
	}
	if !inserted { // the read has missed a recent commit
		return RecordEach(ctx, in, tx, consumer, ids)
	}
	return fresh, nil
}

// LockOrder returns the ids of n messages, sorted and distinct, so that all instances lock them in the same order.
// It also returns the index of each id's first message.
func LockOrder(n int, idOf func(i int) string) (ids []string, first map[string]int) {
	first = make(map[string]int, n)
	for i := n - 1; i >= 0; i-- {
		first[idOf(i)] = i
	}
	return slices.Sorted(maps.Keys(first)), first
}

// RecordEach records the ids one by one.
func RecordEach(ctx context.Context, in dialect.Inbox, tx dialect.Tx, consumer string, ids []string) (fresh []bool, err error) {
	fresh = make([]bool, len(ids))
	for i, id := range ids {
		fresh[i], err = in.Record(ctx, tx, consumer, id)
		if err != nil {
			return nil, err
		}
	}
	return fresh, nil
}

// Among reports for each of the sorted ids whether it is one of some.
func Among(ids, some []string) []bool {
	among := make([]bool, len(ids))
	for _, id := range some {
		if i, ok := slices.BinarySearch(ids, id); ok {
			among[i] = true
		}
	}
	return among
}

package sqlstore

import (
	"context"
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// A Recorder is a store that works on many ids with fewer round trips than [dialect.Inbox] needs. The ids are sorted
// and distinct UTF-8 without NUL, and there are 1 to [MaxRecorded] of them. A result has one element per id.
type Recorder interface {
	// RecordAll is like calling Record for each id.
	RecordAll(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (fresh []bool, err error)
	// RecordedAll reports which ids are recorded, as tx sees them.
	RecordedAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) (recorded []bool, err error)
}

// MaxRecorded is the most ids in one call of a [Recorder] or a [Forgetter].
const MaxRecorded = 500

// A Forgetter is a store that can delete single records of the inbox.
type Forgetter interface {
	// Forget deletes the records of the ids, which are as for a [Recorder]. An engine that can roll a transaction back
	// without failing its next statement reports whether any record was missing. The others report false.
	Forget(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (missing bool, err error)
}

// An EarlyCommitter is a [Forgetter] whose engine commits a transaction before certain statements, such as TRUNCATE.
type EarlyCommitter interface {
	Forgetter
	CommitsEarly()
}

// RecordAll records any number of sorted, distinct ids, and reports which are new.
func RecordAll(ctx context.Context, s dialect.Store, tx dialect.Tx, consumer string, ids []string) (fresh []bool, err error) {
	recorder, ok := s.(Recorder)
	if !ok || len(ids) == 1 {
		return RecordEach(ctx, s, tx, consumer, ids)
	}
	for part := range slices.Chunk(ids, MaxRecorded) {
		more, err := recorder.RecordAll(ctx, tx, consumer, part)
		if err != nil {
			return nil, err
		}
		fresh = append(fresh, more...)
	}
	return fresh, nil
}

// RecordEach records the ids one by one.
func RecordEach(ctx context.Context, in dialect.Inbox, tx dialect.Tx, consumer string, ids []string) (fresh []bool, err error) {
	fresh = make([]bool, len(ids))
	for i, id := range ids {
		if fresh[i], err = in.Record(ctx, tx, consumer, id); err != nil {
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

package sqlstore

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// A Recorder is a store that records many ids with fewer round trips than [dialect.Inbox.Record] needs.
type Recorder interface {
	// RecordAll is like calling Record for each id. The ids are sorted and distinct UTF-8 without NUL, and there are
	// 1 to [MaxRecorded] of them. The result has one element per id.
	RecordAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) (fresh []bool, err error)
}

// MaxRecorded is the most ids in one call of [Recorder.RecordAll].
const MaxRecorded = 500

// RecordEach records the ids one by one.
func RecordEach(ctx context.Context, in dialect.Inbox, tx *sql.Tx, consumer string, ids []string) (fresh []bool, err error) {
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

// A Reporter is a store that keeps the last report of each receiver. On a schema without the table
// PREFIX_receiver, its methods return a [dialect.Missing] error.
type Reporter interface {
	// Report replaces owner's report, and deletes all reports that are older than keep. Owner has at most
	// 128 bytes and text at most [MaxReport]. Both are UTF-8 without NUL.
	Report(ctx context.Context, db dialect.DB, owner, text string, keep time.Duration) error
	// Reports returns all reports, however old, in no order.
	Reports(ctx context.Context, db dialect.DB) ([]Report, error)
}

// MaxReport is the most bytes in the text of a report.
const MaxReport = 2000

// Report is what a receiver last said about itself.
type Report struct {
	Owner, Text string
	// Seen is the age of the report, by the database's clock.
	Seen time.Duration
}

// ReportColumns scans a report's owner, text and age.
func ReportColumns(r *Report) []any { return []any{&r.Owner, &r.Text, Duration(&r.Seen)} }

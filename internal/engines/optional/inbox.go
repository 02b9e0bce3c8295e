package optional

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/outbox-suite/outbox/dialect"
)

// A Tracker is a store that can tell what became of a transaction. If sqltx.AskID asks for it, a statement that
// writes a new record also returns the transaction's id, provided that the transaction can run queries.
type Tracker interface {
	// Survives reports whether the transaction with the id is still that of tx, or has committed.
	Survives(ctx context.Context, tx dialect.Tx, id int64) (bool, error)
	// Committed reports whether the transaction with the id has committed.
	Committed(ctx context.Context, db dialect.DB, id int64) (bool, error)
	// NoTransaction reports whether a commit has failed only because a statement had ended the transaction.
	NoTransaction(err error) bool
}

// A Ranger reads neighboring records of the inbox far faster than it looks for each.
type Ranger interface {
	// RecordedFrom returns the consumer's committed ids from first to last, sorted by their bytes. It returns only the first [RangeLimit].
	RecordedFrom(ctx context.Context, db dialect.DB, consumer, first, last string) ([]string, error)
}

// RangeLimit is the most ids that a [Ranger] returns. It reads that many about as fast as it looks for [dialect.MaxList].
const RangeLimit = 4 * dialect.MaxList

// An Interleaver is a store with a driver that open rows can harm. Any other [dialect.Verifier] is taken to be safe.
type Interleaver interface {
	// Interleaves reports whether a transaction of db can still commit after it got a statement while it had open rows.
	// That statement may fail. For a [Tracker], it is that of Survives.
	Interleaves(db *sql.DB) bool
}

// A Staller is a store whose driver waits without limit if a transaction gets a statement while it has open rows.
// So after a handler, a consumer sends only the commit, which closes those rows.
type Staller interface {
	// CheckRows returns an error if the next handler of a shared transaction would stall. It returns nil if it cannot
	// tell, as when end does not come from [dialect.Begin].
	CheckRows(end driver.Tx) error
}

// A Glancer is a store that can look for a mark with fewer statements than [dialect.Inbox.Recorded] or
// [dialect.Reviser.Progress] needs.
type Glancer interface {
	// Glance reports whether it has found the committed record. It may miss it, as after an error.
	Glance(ctx context.Context, db dialect.DB, consumer, id string) bool
	// GlanceProgress reports whether it has found the key at the revision, or past it. It may miss it too.
	GlanceProgress(ctx context.Context, db dialect.DB, consumer string, at dialect.Revision) bool
}

// A Bounder is a store whose server can end a transaction of a silent client although its connection stays open.
type Bounder interface {
	// Unbounded returns "" if the server does that to db's sessions within a minute, unless a handler may take longer.
	// Otherwise it names the setting that prevents it.
	Unbounded(ctx context.Context, db dialect.DB) (why string, err error)
}

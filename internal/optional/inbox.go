package optional

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/outbox-suite/outbox/dialect"
)

// A Recorder is a store that works on many ids with fewer round trips than [dialect.Inbox] needs. The ids are sorted
// and distinct UTF-8 without NUL, and there are 1 to [dialect.MaxList] of them. A result has one element per id.
type Recorder interface {
	// RecordAll is like calling Record for each id.
	RecordAll(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (fresh []bool, err error)
	// RecordedAll reports which ids are recorded, as tx sees them.
	RecordedAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) (recorded []bool, err error)
}

// A Tracker is a store that can tell what became of a transaction. If sqltx.AskID asks for it, a statement that
// writes a new record also returns the transaction's id, provided that the transaction can run queries.
type Tracker interface {
	// Survives reports whether the transaction with the id is still that of tx, or has committed.
	Survives(ctx context.Context, tx dialect.Tx, id int64) (bool, error)
	// Committed reports whether the transaction with the id has committed.
	Committed(ctx context.Context, db dialect.DB, id int64) (bool, error)
}

// A Staller is a store whose driver waits without limit if a transaction gets a statement while it has open rows.
// A commit closes those rows first.
type Staller interface {
	// CheckRows returns an error if a statement would stall in the transaction. It returns nil if it cannot tell,
	// as when end does not come from [dialect.Begin].
	CheckRows(end driver.Tx) error
}

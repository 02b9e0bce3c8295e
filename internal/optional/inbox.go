package optional

import (
	"context"
	"database/sql"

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
	// Forget deletes the records of the ids, which are as for a [Recorder]. It reports missing if it finds none,
	// or if a commit of tx would not take effect.
	Forget(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (missing bool, err error)
}

// An EarlyCommitter is a [Forgetter] whose engine may commit a transaction in a statement such as TRUNCATE, or in a procedure.
type EarlyCommitter interface {
	Forgetter
	CommitsEarly()
}

// A Tracker is a store that can tell what became of a transaction. If sqltx.AskID asks for it, a statement that
// writes a new record also returns the transaction's id, provided that the transaction can run queries.
type Tracker interface {
	// Survives reports whether the transaction with the id is still that of tx, or has committed.
	Survives(ctx context.Context, tx dialect.Tx, id int64) (bool, error)
	// Committed reports whether the transaction with the id has committed.
	Committed(ctx context.Context, db dialect.DB, id int64) (bool, error)
}

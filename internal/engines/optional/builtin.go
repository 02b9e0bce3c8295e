package optional

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// Builtin is what the store of every built-in engine has, beyond the interfaces of package dialect.
type Builtin interface {
	// SQL describes the store, so that shared code can write its rare statements. It does no I/O. For an undo,
	// the store's Discard must also record a scheduled message's due time; see package frozen.
	SQL() SQL

	// Edit replaces a parked message's content, and requeues it if it is dead, in one transaction that holds the lane row's lock.
	// It returns [ErrChanged] unless e.Old still has its content and is the only row of its id in its state.
	Edit(ctx context.Context, db dialect.DB, e *Edit) error

	// RecordAll is like calling [dialect.Inbox.Record] for each id, with fewer round trips. The ids are sorted and
	// distinct UTF-8 without NUL, and there are 1 to [dialect.MaxList] of them. The result has one element per id.
	RecordAll(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (fresh []bool, err error)
	// RecordedAll reports which of such ids are recorded, as tx sees them.
	RecordedAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) (recorded []bool, err error)

	// Report replaces the report of the receiver owner, and deletes all reports that are older than keep. Owner has at
	// most 128 bytes and text at most [MaxReport]. Both are UTF-8 without NUL.
	Report(ctx context.Context, db dialect.DB, owner, text string, keep time.Duration) error
	// Reports returns all reports, however old, in no order. Without the table PREFIX_receiver, it and Report
	// return a [dialect.Missing] error.
	Reports(ctx context.Context, db dialect.DB) ([]Report, error)

	// Neighbors returns the tables in the store's schema, spelled as a user would write a prefix. It
	// may leave out those that end in neither _meta nor _parked. The store's tables need not exist.
	Neighbors(ctx context.Context, db dialect.DB) ([]string, error)

	// Reads calls do and returns how much conn's session read meanwhile. Unlike a time, that depends neither on the
	// machine nor on other sessions. If the server counts by table, the count covers only table and its indexes.
	// table is a placeholder such as "{done}".
	Reads(ctx context.Context, conn *sql.Conn, table string, do func()) (int64, error)
	// Unit describes what Reads counts.
	Unit() Unit
}

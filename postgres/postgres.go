// Package postgres keeps an outbox in PostgreSQL 12 or newer, through
// database/sql. [Open] uses pgx. Pools of lib/pq and of bun's pgdriver work too, but
// cannot listen for wake-ups.
//
// It works through PgBouncer in transaction mode, because it needs no session state between
// transactions. If a pooler loses prepared statements, the error names the remedy:
// default_query_exec_mode=exec in the DSN. All other pgx modes work too.
//
// It asks Pgpool-II to send its reads to the primary. If any proxy sends a relay's read to a
// standby, the read fails.
//
// It detects Citus, and then serves a distributed schema through the coordinator; see docs/reference/engines/citus.md.
//
// Every statement is written for READ COMMITTED, and the engine's transactions ask for
// it. Once Check has seen a stricter default, single statements get such a transaction
// too. So do they once Check has seen a bytea_output or DateStyle that the driver cannot read;
// the transaction then sets both for itself, at the cost of four more round trips. That concerns pgdriver,
// and pgx in its modes exec and simple_protocol. A relay calls Check when it starts.
//
// # Query plans
//
// Frequent statements use their indexes whatever the statistics say, with these exceptions:
//
//   - Under plan_cache_mode=force_generic_plan, purges, Cancel and deletes from the inbox may scan
//     a table. So may the recording of published messages, with a wrapped driver or a stricter
//     default than READ COMMITTED.
//   - The routine outbox_cancel may scan outbox_parked if the session has called it while that
//     table was empty. ANALYZE ends that.
//   - Statements may scan outbox_lane and outbox_control, which grow only under an old snapshot.
package postgres

// Package dialect explains the protocol. The engines share their file names; docs/internals/writing-an-engine.md
// lists them. Each statement stands beside the method that sends it. Start with these:
//
//   - producer.go enqueues, floors.go polls, and lease.go claims and releases. read.go reads, and settle.go
//     settles. round.go does both for several lanes. Each statement that writes to a lane has its own fence.
//   - statements.go has the rules that all statements follow, and renders them. columns.go lists a message's columns.
//   - sql.go describes the SQL for the shared code that searches, repairs and moves.
//   - schema/ holds the migrations, the routines for other languages and the roles' grants.
//   - partition.go keeps the daily partitions of the done table.
//   - citus.go says how statements differ on Citus.
//   - tail/ wakes relays from the write-ahead log.

import (
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/outbox-suite/outbox/dialect"
)

// engine implements [dialect.Dialect].
type engine struct{ lender *pgxpool.Pool }

// New returns the PostgreSQL dialect. It is safe for concurrent use.
func New() dialect.Dialect { return engine{} }

// NewWithPool is like [New], for a sql.DB that takes its connections from pool, through any wrappers. Consumers keep
// within the pool's size, and the pool is reset if a failover leaves its connections read-only. New does the same only if
// it can find the pool. Use the dialect with no other sql.DB. If pool is nil, it is the same as New.
func NewWithPool(pool *pgxpool.Pool) dialect.Dialect { return engine{pool} }

// Name returns "postgres".
func (engine) Name() string { return "postgres" }

// Capabilities reports microsecond precision, a separate server clock and read-only
// sessions.
func (engine) Capabilities() dialect.Capabilities {
	return dialect.Capabilities{TimeStep: time.Microsecond, Skew: true, Restrict: true}
}

// An identifier has at most 63 bytes (NAMEDATALEN - 1). The server silently truncates
// longer ones, so two names could collide. The schema's longest name ends in longestSuffix.
const (
	longestName   = 63
	longestSuffix = len("_parked_scheduled_id")
)

// Bind renders all statements for tables. It refuses names that PostgreSQL would truncate
// or cannot store.
func (e engine) Bind(tables dialect.Tables) (dialect.Store, error) {
	if err := tables.Validate(longestName, longestSuffix); err != nil {
		return nil, err
	}
	return &store{tables: tables, sql: render(tables, unchanged), channel: channel(tables), lender: e.lender}, nil
}

func quote(name string) string {
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// Package sqlite is the SQLite engine of the outbox. [Open] uses modernc.org/sqlite. The engine also
// works on a pool from mattn's, ncruces's or glebarez's driver; docs/produce/pools.md gives their DSNs.
//
//	db, err := sqlite.Open("app.db")
//
// # What to know
//
// A file has one writer at a time, across all processes. The engine writes in short
// transactions and polls without the write lock. A producer holds the lock from its first
// write to its commit, and blocks the relay meanwhile.
//
// The lock is not fair: a waiter retries after up to 100 ms and may lose again. If other
// processes write constantly, an immediate or deferred transaction can exceed busy_timeout
// and fail with a [dialect.Conflict], which is safe to retry. On a pool with immediate
// transactions, such as one from [Open], the store retries about every 20 ms, so a relay
// still gets its turn.
//
// The file must be in WAL mode and on a local disk. Network file systems lack the shared
// memory and locks that WAL needs, and cannot be detected. [dialect.Schema.Inspect] reports
// an unsuitable version, journal_mode, synchronous, busy_timeout or _txlock.
//
// A [dialect.Store] runs one write transaction at a time, so a process's workers queue in
// memory instead of polling in SQLite's busy handler. Apart from the queue, it keeps only hints.
// Producers, consumers, readers and other processes bypass the queue.
//
// # Other drivers
//
// With mattn's or glebarez's driver, do not use cache=shared: your statements would fail with
// "database table is locked" beside a relay.
//
// A driver silently ignores options that it does not know. With mattn's, _txlock=immediate makes
// your own read-only transactions take the write lock too.
//
// With mattn's, a trigger that refuses to delete a message makes the whole lane wait. To hold
// only that key, begin the trigger's text with "CHECK constraint failed".
//
// With ncruces's, a canceled call may return the driver's "interrupted" instead of the
// context's error.
//
// glebarez's driver keeps the write lock when your own or a handler's commit fails, so avoid
// deferred foreign keys.
//
// Importing this package or outboxtest registers modernc.org/sqlite as the driver "sqlite". If
// the program also has glebarez's driver, that driver keeps the name. If you call
// [database/sql.Register] yourself, choose another name.
//
// The build tag outbox_nomodernc leaves modernc.org/sqlite out, for example to build for MIPS. The
// package then registers no driver, and [Open] fails. So does outboxtest.New, which calls it.
//
// # Enqueue in plain SQL
//
// A program in any language may insert a message in its own transaction:
//
//	INSERT INTO outbox (lane, id, topic, key, key_hash, type, payload)
//	VALUES (?, ?, ?, ?, ?, ?, ?)
//
// The tables are STRICT: id is a BLOB of 16 bytes, payload is a BLOB or NULL, and times are
// INTEGER Unix microseconds. [dialect.KeyHash] defines key_hash. [dialect.LaneOfKey] and
// [dialect.LaneOfID] define the lane, and the table refuses one that does not match the
// key. Insert a delayed message into outbox_parked instead, with available_at set.
package sqlite

// Package dialect explains the protocol. The engines share their file names; docs/internals/writing-an-engine.md
// lists them. Each statement stands beside the method that sends it. Start with these:
//
//   - producer.go enqueues. lease.go polls, claims, fences and releases. read.go reads, and settle.go settles.
//     round.go does both for several lanes.
//   - statements.go has the rules that all statements follow, and renders them. columns.go lists a message's columns.
//   - sql.go describes the SQL for the shared code that searches, repairs and moves.
//   - schema/ holds the migrations.

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
)

// Dialect is the SQLite dialect. It is stateless and safe for concurrent use.
type Dialect struct{}

var _ dialect.Dialect = Dialect{}

// defaultLanes equals a relay's default number of workers. With one writer, more lanes only add cost: rows are stored
// by seq, so a batch rewrites pages that mostly hold other lanes' rows. Draining 16 lanes is two to three times slower.
// Storing rows by lane would need WITHOUT ROWID, which has no AUTOINCREMENT and spills large rows.
const defaultLanes = 4

// New returns the SQLite dialect.
func New() Dialect { return Dialect{} }

// Name implements [dialect.Dialect].
func (Dialect) Name() string { return "sqlite" }

// Capabilities implements [dialect.Dialect]. SQLite's clock has millisecond precision. It
// is the machine's clock, shared by every process that can open the file.
func (Dialect) Capabilities() dialect.Capabilities {
	return dialect.Capabilities{TimeStep: time.Millisecond, Lanes: defaultLanes, SingleWriter: true}
}

// Bind implements [dialect.Dialect]. It refuses any schema but main. Other schemas are
// attached files, and in WAL mode a commit across two files is not atomic in a crash.
func (Dialect) Bind(tables dialect.Tables) (dialect.Store, error) {
	// SQLite does not limit names. This limit only catches mistakes.
	const longest, suffix = 1000, len("_parked_id_has_sixteen_bytes")
	if err := tables.Validate(longest, suffix); err != nil {
		return nil, fmt.Errorf("sqlite: %w", err)
	}
	switch {
	case tables.Schema != "" && tables.Schema != "main":
		return nil, fmt.Errorf("sqlite: schema is %q: leave it empty, "+
			"because a transaction over attached files is not atomic in WAL mode", tables.Schema)
	case !utf8.ValidString(tables.Prefix):
		return nil, fmt.Errorf("sqlite: prefix is not valid UTF-8: choose another")
	case len(tables.Prefix) >= 7 && strings.EqualFold(tables.Prefix[:7], "sqlite_"):
		return nil, fmt.Errorf("sqlite: prefix %q begins with \"sqlite_\", which SQLite reserves: choose another", tables.Prefix)
	}
	// The name of a table in CREATE INDEX … ON cannot carry a schema, and main is
	// what an unqualified name means.
	tables.Schema = ""
	return &store{tables: tables, sql: render(tables), writing: make(chan struct{}, 1)}, nil
}

func quote(name string) string {
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

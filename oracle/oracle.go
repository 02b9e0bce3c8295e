// Package oracle keeps an outbox in Oracle Database 19c or newer, up to 26ai, through
// database/sql and github.com/sijms/go-ora/v2.
//
// This package has never run on Oracle. Its tests send every statement through go-ora to a stand-in,
// which translates it for PostgreSQL. To run them on a real server:
//
//	OUTBOX_LONG=1 OUTBOX_TEST_ORACLE_DSN='oracle://user:password@host:1521/service' go test -timeout 1h ./oracle/...
//
// Open pools with [Open], or wrap the connector from [NewConnector]. The outbox refuses a plain pool of go-ora, which
// can report a lost commit as a success, and commit a transaction whose context has ended.
//
// The engine does not depend on DSN options or NLS settings. The server computes times
// in UTC and returns them as numbers, whatever TIME_ZONE and the NLS formats are. Text is
// stored as UTF-8 bytes, so the character set, NLS_COMP and NLS_SORT do not affect it. An
// empty string, key or payload comes back unchanged, although the server treats it as NULL.
// Rows are locked in READ COMMITTED transactions, whatever the session's ISOLATION_LEVEL.
// Reads run in short transactions too, because a SERIALIZABLE session would keep its first
// snapshot forever. A producer's or consumer's transaction at SERIALIZABLE can fail with
// ORA-08177 even when it is alone, if an insert splits an index block. Run it again.
//
// go-ora refuses all transaction options. Outbox.InTx, Inbox.Handle and consumers accept
// [database/sql.LevelReadCommitted] all the same.
//
// A statement of up to 1,000 rows takes two round trips. Each payload or set of headers over 2,000 bytes
// takes two more, and its statement one more. Large and small messages do not share a statement.
//
// # Routines
//
// The functions for producers in other languages write, so call them from PL/SQL, not from a query:
//
//	BEGIN :id := outbox_enqueue('orders', 'order-42', 'order.placed', '{"order": 42}'); END;
//	BEGIN :in_time := outbox_cancel(:id); END;
//	BEGIN :is_new := outbox_inbox_record('billing', :id); END;
//
// Empty text is NULL: the empty key needs empty_key => 1, and an empty payload EMPTY_CLOB() or
// EMPTY_BLOB(). delay is in seconds, and flags are 1 or 0. A refusal is ORA-20000. Text passes through
// the database's character set. Unless that is AL32UTF8, it replaces the characters that it lacks, in
// keys too. Roles do not apply inside a trigger, so its owner needs the producer's grants directly.
//
// # Names
//
// All statements quote names. A name that starts with a letter and has only ASCII letters,
// digits, _, $ and # is first folded to upper case, as the server would fold it. The prefix
// outbox gives OUTBOX, OUTBOX_PARKED and so on, which need no quotes in your SQL. Reserved
// words are folded too: the prefix order gives ORDER, which needs quotes, and ORDER_PARKED,
// which does not. Any other name is kept as given and always needs quotes. A name has at
// most 128 bytes and no double quote.
//
// The schema is the user who owns the tables, by default the session's. This package never
// creates a user.
package oracle

// Package dialect explains the protocol. The engines share their file names; docs/internals/writing-an-engine.md
// lists them. Each statement stands beside the method that sends it. Start with these:
//
//   - producer.go enqueues. lease.go polls, claims, fences and releases. read.go reads, and settle.go settles.
//   - statements.go has the rules that all statements follow, and renders them. columns.go lists a message's columns.
//   - sql.go describes the SQL for the shared code that searches, repairs and moves.
//   - schema/ holds the migrations, the routines for other languages and the roles' grants.

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
)

// engine implements [dialect.Dialect].
type engine struct{}

// New returns the dialect of Oracle. It is safe for concurrent use.
func New() dialect.Dialect { return engine{} }

// Name returns "oracle".
func (engine) Name() string { return "oracle" }

// Capabilities reports microsecond precision and a separate server clock. Sessions cannot
// be made read-only before version 23.
func (engine) Capabilities() dialect.Capabilities {
	return dialect.Capabilities{TimeStep: time.Microsecond, Skew: true, Caseless: true} // the server keeps plain names in upper case
}

// An identifier has at most 128 bytes, since 12.2. The longest name of the schema ends in
// longestSuffix.
const (
	longestName   = 128
	longestSuffix = len("_parked_scheduled_id")
)

// Bind renders all statements for tables. It refuses names with a double quote.
func (engine) Bind(tables dialect.Tables) (dialect.Store, error) {
	if err := tables.Validate(longestName, longestSuffix); err != nil {
		return nil, err
	}
	if err := errors.Join(checkName("schema", tables.Schema), checkName("prefix", tables.Prefix)); err != nil {
		return nil, err
	}
	return &store{tables: tables, sql: render(tables)}, nil
}

func checkName(field, name string) error {
	switch {
	case !utf8.ValidString(name):
		return fmt.Errorf("%s is not valid UTF-8: choose another", field)
	case strings.Contains(name, `"`):
		return fmt.Errorf("%s has a double quote, which the engine's names cannot hold: choose another", field)
	}
	return nil
}

// plain matches a name that needs no quotes unless it is reserved.
var plain = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_$#]*$`)

// fold returns the name as the server keeps it.
func fold(name string) string {
	if plain.MatchString(name) {
		return strings.ToUpper(name)
	}
	return name
}

func quote(name string) string { return `"` + fold(name) + `"` }

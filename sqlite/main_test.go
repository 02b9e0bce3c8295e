package sqlite_test

import (
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// odd is the prefix of most tests. It needs quoting, and looks like a placeholder.
const odd = `Odd "x" {ready} order`

// patient is a busy timeout so long that only a hung test reaches it.
const patient = "_busy_timeout=300000"

// fixture is a file with an outbox. Its pool does not wait for the disk.
type fixture struct {
	storetest.Fixture
	ids uint32 // counts the messages made
}

// fresh returns a new database with an outbox.
func fresh(tb testing.TB, lanes int) *fixture {
	tb.Helper()
	f := unmigrated(tb, lanes)
	f.Migrate()
	return f
}

// atVersion is like fresh, with an older schema.
func atVersion(tb testing.TB, lanes, version int) *fixture {
	tb.Helper()
	f := unmigrated(tb, lanes)
	for _, step := range f.Store.Steps()[:version] {
		f.Script(step.SQL)
	}
	return f
}

// unmigrated is like fresh, without tables.
func unmigrated(tb testing.TB, lanes int) *fixture {
	tb.Helper()
	f := &fixture{Fixture: storetest.Fixture{
		TB: tb, Engine: engine, DSN: filepath.Join(tb.TempDir(), "a b.db"), Tables: dialect.Tables{Prefix: odd, Lanes: lanes},
	}}
	f.DB = open(tb, f.DSN+"?_synchronous=OFF&"+patient)
	f.Bind()
	return f
}

func open(tb testing.TB, path string) *sql.DB {
	tb.Helper()
	db, err := sqlite.Open(path)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = db.Close() })
	return db
}

// openDSN opens a pool without the settings of Open.
func openDSN(tb testing.TB, name string) *sql.DB {
	tb.Helper()
	db, err := sql.Open("sqlite", name)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = db.Close() })
	return db
}

func bind(tb testing.TB, tables dialect.Tables) dialect.Store {
	tb.Helper()
	return storetest.Bound(tb, sqlite.New(), tables)
}

// must2 fails the test if err is not nil, and ignores the first result.
func (f *fixture) must2(_ any, err error) {
	f.Helper()
	f.OK(err)
}

func read(ctx context.Context, db dialect.DB, statement string, args ...any) ([]string, error) {
	rows, err := db.QueryContext(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var all []string
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new(any)
		}
		if err := rows.Scan(values...); err != nil {
			return nil, err
		}
		var row []string
		for _, v := range values {
			row = append(row, fmt.Sprint(*v.(*any)))
		}
		all = append(all, strings.Join(row, " "))
	}
	return all, rows.Err()
}

// one runs a query that returns one row.
func (f *fixture) one(statement string, args ...any) string {
	f.Helper()
	all := f.List(statement, args...)
	if len(all) != 1 {
		f.Fatalf("%s: %d rows, want 1", statement, len(all))
	}
	return all[0]
}

// message returns a new message. An empty key means none.
func (f *fixture) message(key string) dialect.Message {
	f.ids++
	m := dialect.Message{
		Topic: "orders", Type: "order.placed", ContentType: "application/json", Headers: `{"a":"b"}`,
		Payload: fmt.Appendf(nil, "%s/%d", key, f.ids),
	}
	binary.BigEndian.PutUint32(m.ID[:], f.ids)
	m.Lane = dialect.LaneOfID(m.ID, f.Tables.Lanes)
	if key != "" {
		hash := dialect.KeyHash(key)
		m.Key = sql.Null[string]{V: key, Valid: true}
		m.KeyHash = sql.Null[int64]{V: hash, Valid: true}
		m.Lane = dialect.LaneOfKey(hash, f.Tables.Lanes)
	}
	return m
}

// messages returns one message per key.
func (f *fixture) messages(keys ...string) []dialect.Message {
	var all []dialect.Message
	for _, key := range keys {
		all = append(all, f.message(key))
	}
	return all
}

// owner owns the lanes in most tests.
const owner = "relay-1"

// ready reads all ready rows of a lane.
func (f *fixture) ready(lane int) []dialect.Row {
	f.Helper()
	return f.Ready(lane, 0, dialect.Limit{Rows: 1 << 20})
}

// dueRows reads all due rows of a lane.
func (f *fixture) dueRows(lane int) []dialect.Row {
	f.Helper()
	rows, err := f.Store.Due(f.Context(), f.DB, lane, dialect.Limit{Rows: 1 << 20})
	f.OK(err)
	return rows
}

func payloads(rows []dialect.Row) []string {
	var all []string
	for _, r := range rows {
		all = append(all, string(r.Payload))
	}
	return all
}

// at returns refs to a fixture's messages by number. They must have been inserted in the order they were made.
func at(numbers ...byte) (refs []dialect.Ref) {
	for _, n := range numbers {
		refs = append(refs, dialect.Ref{Place: int64(n), ID: [16]byte{3: n}})
	}
	return refs
}

// retry returns a failure that blocks its key and is due at once.
func retry(row dialect.Ref) dialect.Failure {
	return dialect.Failure{Ref: row, Attempts: 1, Blocking: true, Reason: "broker says no"}
}

// dead returns a final failure that blocks its key.
func dead(row dialect.Ref) dialect.Failure {
	f := retry(row)
	f.Dead = true
	return f
}

// messageIn returns a message without a key in a lane.
func (f *fixture) messageIn(lane int) dialect.Message {
	for {
		if m := f.message(""); m.Lane == lane {
			return m
		}
	}
}

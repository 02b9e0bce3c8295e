package sqlite_test

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// odd is the prefix of most tests. It needs quoting, and looks like a placeholder.
const odd = `Odd "x" {ready} order`

// patient is a busy timeout so long that only a hung test reaches it.
const patient = "_busy_timeout=300000"

// env is a database with an outbox.
type env struct {
	testing.TB
	ctx    context.Context
	path   string
	db     *sql.DB
	store  dialect.Store
	tables dialect.Tables
	ids    uint32
}

// fresh returns a new database with an outbox.
func fresh(tb testing.TB, lanes int) *env {
	tb.Helper()
	e := unmigrated(tb, lanes)
	e.must2(e.store.Migrate(e.ctx, e.db))
	return e
}

// atVersion is like fresh, with an older schema.
func atVersion(tb testing.TB, lanes, version int) *env {
	tb.Helper()
	e := unmigrated(tb, lanes)
	for _, step := range e.store.Steps()[:version] {
		e.must2(e.db.ExecContext(e.ctx, step.SQL))
	}
	return e
}

// unmigrated is like fresh, without tables.
func unmigrated(tb testing.TB, lanes int) *env {
	tb.Helper()
	e := &env{
		TB: tb, ctx: tb.Context(), path: filepath.Join(tb.TempDir(), "a b.db"),
		tables: dialect.Tables{Prefix: odd, Lanes: lanes},
	}
	e.db = open(tb, e.path+"?_synchronous=OFF&"+patient)
	e.store = bind(tb, e.tables)
	return e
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
	store, err := sqlite.New().Bind(tables)
	if err != nil {
		tb.Fatal(err)
	}
	return store
}

func (e *env) must(err error) {
	e.Helper()
	if err != nil {
		e.Fatal(err)
	}
}

// must2 fails the test if err is not nil, and ignores the first result.
func (e *env) must2(_ any, err error) {
	e.Helper()
	e.must(err)
}

// text fills the names of the tables into a statement.
func (e *env) text(statement string) string {
	return dialect.Expand(statement, e.tables, func(name string) string {
		return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
	})
}

// exec runs a statement.
func (e *env) exec(statement string, args ...any) {
	e.Helper()
	e.must2(e.db.ExecContext(e.ctx, e.text(statement), args...))
}

// rows runs a query and returns one string per row.
func (e *env) rows(statement string, args ...any) []string {
	e.Helper()
	all, err := read(e.ctx, e.db, e.text(statement), args...)
	e.must(err)
	return all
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
func (e *env) one(statement string, args ...any) string {
	e.Helper()
	all := e.rows(statement, args...)
	if len(all) != 1 {
		e.Fatalf("%s: %d rows, want 1", statement, len(all))
	}
	return all[0]
}

// now reads the database's clock.
func (e *env) now() time.Time {
	e.Helper()
	var ms int64
	e.must(e.db.QueryRowContext(e.ctx, `SELECT CAST(round(unixepoch('subsec') * 1000) AS INTEGER)`).Scan(&ms))
	return time.UnixMilli(ms)
}

// aged checks that got exceeds base by at most the time that has passed since began.
func (e *env) aged(got, base time.Duration, began time.Time, what string) {
	e.Helper()
	if most := base + e.now().Sub(began); got < base || got > most {
		e.Errorf("%s is %v, want %v to %v", what, got, base, most)
	}
}

// dump returns the rows of the message tables and the inbox.
func (e *env) dump() map[string][]string {
	e.Helper()
	all := make(map[string][]string)
	for _, table := range []string{"{ready}", "{parked}", "{done}", "{inbox}"} {
		all[table] = e.rows("SELECT * FROM " + table)
	}
	return all
}

// same fails if the message tables or the inbox have changed since dump.
func (e *env) same(before map[string][]string, what string) {
	e.Helper()
	if after := e.dump(); !reflect.DeepEqual(before, after) {
		e.Errorf("%s changed the tables, want no change:\nbefore %v\nafter  %v", what, before, after)
	}
}

// message returns a new message. An empty key means none.
func (e *env) message(key string) dialect.Message {
	e.ids++
	m := dialect.Message{
		Topic: "orders", Type: "order.placed", ContentType: "application/json", Headers: `{"a":"b"}`,
		Payload: fmt.Appendf(nil, "%s/%d", key, e.ids),
	}
	binary.BigEndian.PutUint32(m.ID[:], e.ids)
	m.Lane = dialect.LaneOfID(m.ID, e.tables.Lanes)
	if key != "" {
		hash := dialect.KeyHash(key)
		m.Key = sql.Null[string]{V: key, Valid: true}
		m.KeyHash = sql.Null[int64]{V: hash, Valid: true}
		m.Lane = dialect.LaneOfKey(hash, e.tables.Lanes)
	}
	return m
}

// messages returns one message per key.
func (e *env) messages(keys ...string) []dialect.Message {
	var all []dialect.Message
	for _, key := range keys {
		all = append(all, e.message(key))
	}
	return all
}

// insert commits messages.
func (e *env) insert(messages ...dialect.Message) {
	e.Helper()
	tx, err := e.db.BeginTx(e.ctx, nil)
	e.must(err)
	defer func() { _ = tx.Rollback() }()
	e.must(e.store.Insert(e.ctx, tx, messages))
	e.must(tx.Commit())
}

// due makes every scheduled and retry row due.
func (e *env) due() {
	e.Helper()
	e.exec(`UPDATE {parked} SET available_at = available_at - 86400000000 WHERE available_at IS NOT NULL`)
}

// owner owns the lanes in most tests.
const owner = "relay-1"

// claim takes a lane.
func (e *env) claim(lane int) dialect.Lease {
	e.Helper()
	epoch, ok, err := e.store.Claim(e.ctx, e.db, lane, owner, time.Hour)
	e.must(err)
	if !ok {
		e.Fatalf("cannot claim lane %d", lane)
	}
	return dialect.Lease{Lane: lane, Owner: owner, Epoch: epoch}
}

// ready reads all ready rows of a lane.
func (e *env) ready(lane int) []dialect.Row {
	e.Helper()
	rows, err := e.store.Ready(e.ctx, e.db, lane, 0, dialect.Limit{Rows: 1 << 20})
	e.must(err)
	return rows
}

// dueRows reads all due rows of a lane.
func (e *env) dueRows(lane int) []dialect.Row {
	e.Helper()
	rows, err := e.store.Due(e.ctx, e.db, lane, dialect.Limit{Rows: 1 << 20})
	e.must(err)
	return rows
}

// settle settles and checks the invariants.
func (e *env) settle(lease dialect.Lease, s dialect.Settlement) {
	e.Helper()
	ok, err := e.store.Settle(e.ctx, e.db, lease, time.Hour, s)
	e.must(err)
	if !ok {
		e.Fatal("Settle reported a lost lease, want the lease held")
	}
	e.invariants()
}

// invariants checks that every held row has a head, and that every key has at most one head in state retry.
func (e *env) invariants() {
	e.Helper()
	(&storetest.Fixture{TB: e.TB, Engine: engine, DB: e.db, Tables: e.tables}).Invariant()
}

// parkedRows lists the parked rows by key and seq, as "payload state blocking attempts".
func (e *env) parkedRows() []string {
	e.Helper()
	return e.rows(`SELECT CAST(payload AS TEXT), state, CASE blocking WHEN 1 THEN 'blocking' ELSE '-' END, attempts
		FROM {parked} ORDER BY key_hash, seq, pos`)
}

func (e *env) equal(got, want any, what string) {
	e.Helper()
	if !reflect.DeepEqual(got, want) {
		e.Errorf("%s:\n got %v\nwant %v", what, got, want)
	}
}

func payloads(rows []dialect.Row) []string {
	var all []string
	for _, r := range rows {
		all = append(all, string(r.Payload))
	}
	return all
}

func seqs(rows []dialect.Row) []int64 {
	var all []int64
	for _, r := range rows {
		all = append(all, r.Seq)
	}
	return all
}

// at returns refs to the ready rows with the given seqs.
func (e *env) at(seqs ...int64) []dialect.Ref {
	e.Helper()
	return e.named(`SELECT hex(id) FROM {ready} WHERE seq = ?`, seqs)
}

// parkedAt returns refs to the parked rows at the given positions.
func (e *env) parkedAt(poses ...int64) []dialect.Ref {
	e.Helper()
	return e.named(`SELECT hex(id) FROM {parked} WHERE pos = ?`, poses)
}

// named returns refs to rows. A missing row gets the zero id.
func (e *env) named(statement string, places []int64) []dialect.Ref {
	e.Helper()
	var all []dialect.Ref
	for _, place := range places {
		ref := dialect.Ref{Place: place}
		for _, id := range e.rows(statement, place) {
			_, err := hex.Decode(ref.ID[:], []byte(id))
			e.must(err)
		}
		all = append(all, ref)
	}
	return all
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

func TestMain(m *testing.M) {
	conformance.Child(reopen)
	os.Exit(m.Run())
}

// reopen opens the file in a child process of the suite.
func reopen(path string) (dialect.Dialect, *sql.DB, error) {
	db, err := sqlite.Open(path)
	return sqlite.New(), db, err
}

// messageIn returns a message without a key in a lane.
func (e *env) messageIn(lane int) dialect.Message {
	for {
		if m := e.message(""); m.Lane == lane {
			return m
		}
	}
}

func number(t *testing.T, text string) int64 {
	t.Helper()
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

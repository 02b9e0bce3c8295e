package storetest

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
)

// Lanes is the number of lanes of a fixture. Most tests work in lane 1.
const Lanes = 4

// Fixture is one test's own outbox. Its methods fail the test on an error.
type Fixture struct {
	testing.TB
	Engine *Engine
	DSN    string
	DB     *sql.DB // for the store
	Plain  *sql.DB // for the test's own SQL; nil means DB
	Store  dialect.Store
	Tables dialect.Tables

	change func(dialect.Store) // if set, mutates each new store
	stop   <-chan struct{}     // Await ends when this is closed
}

// Resolved returns the store as an outbox sees it.
func (f *Fixture) Resolved() *engine.Engine { return engine.New(f.Engine.Dialect, f.Store) }

// Resolve is like [Fixture.Resolved] for any store. The result has no dialect.
func Resolve(store dialect.Store) *engine.Engine { return engine.New(nil, store) }

// New returns a fixture bound to a random schema. It creates nothing in the database.
func New(tb testing.TB, e *Engine, dsn string) Fixture {
	tb.Helper()
	f := Fixture{TB: tb, Engine: e, DSN: dsn, Tables: dialect.Tables{Schema: "test_" + Random(), Prefix: "outbox", Lanes: Lanes}}
	f.DB = f.Open(dsn)
	f.Bind()
	return f
}

// Random returns 12 random hex digits.
func Random() string {
	b := make([]byte, 6)
	_, _ = rand.Read(b)
	return hex.EncodeToString(b)
}

// Open opens a pool that closes when the test ends.
func (f *Fixture) Open(dsn string) *sql.DB {
	f.Helper()
	db, err := f.Engine.Open(dsn)
	f.OK(err)
	f.Cleanup(func() { _ = db.Close() })
	return db
}

// Bind sets Store from Tables.
func (f *Fixture) Bind() {
	f.Helper()
	f.Store = Bound(f, f.Engine.Dialect, f.Tables)
	if f.change != nil {
		f.change(f.Store)
	}
}

// WithOddNames gives a fixture without tables a schema and a prefix that must be quoted, and returns it.
func (f *Fixture) WithOddNames() *Fixture {
	f.Helper()
	f.Tables.Schema, f.Tables.Prefix = `Odd "x" `+Random(), "order"
	f.Bind()
	return f
}

// Begin starts a transaction that rolls back when the test ends.
func (f *Fixture) Begin() *sql.Tx {
	f.Helper()
	// Not every driver rolls back safely under an ended context.
	tx, err := f.DB.BeginTx(context.WithoutCancel(f.Context()), &sql.TxOptions{Isolation: f.Engine.Isolation})
	f.OK(err)
	rollBack := sync.OnceFunc(func() { _ = tx.Rollback() })
	context.AfterFunc(f.Context(), rollBack) // other cleanups may need its locks
	f.Cleanup(rollBack)
	return tx
}

func (f *Fixture) plain() *sql.DB { return cmp.Or(f.Plain, f.DB) }

// subtest runs test on the same outbox.
func (f *Fixture) subtest(name string, test func(*Fixture)) {
	t, ok := f.TB.(*testing.T)
	if !ok {
		test(f)
		return
	}
	t.Run(name, func(t *testing.T) { test(f.in(t)) })
}

// in returns a copy of the fixture for a subtest.
func (f *Fixture) in(tb testing.TB) *Fixture { //nolint:thelper // it reports nothing
	g := *f
	g.TB = tb
	return &g
}

// withLanes returns a copy of the fixture whose store is configured for n lanes.
func (f *Fixture) withLanes(n int) *Fixture {
	f.Helper()
	g := *f
	g.Tables.Lanes = n
	g.Bind()
	return &g
}

// Script runs statements as they are, without filling in words or names.
func (f *Fixture) Script(statements ...string) {
	f.Helper()
	for _, text := range statements {
		_, err := f.plain().ExecContext(f.Context(), text)
		f.OK(err)
	}
}

// Exec runs a statement.
func (f *Fixture) Exec(text string, args ...any) {
	f.Helper()
	if _, err := f.plain().ExecContext(f.Context(), f.SQL(text), f.args(args...)...); err != nil {
		f.Fatalf("%s: %v", text, err)
	}
}

// Lock runs a statement in a new transaction and leaves it open.
func (f *Fixture) Lock(text string, args ...any) *sql.Tx {
	f.Helper()
	tx := f.Begin()
	_, err := tx.ExecContext(f.Context(), f.SQL(text), f.args(args...)...)
	f.OK(err)
	return tx
}

// Count runs a query that returns one number.
func (f *Fixture) Count(text string, args ...any) int64 {
	f.Helper()
	var n int64
	if err := f.plain().QueryRowContext(f.Context(), f.SQL(text), f.args(args...)...).Scan(&n); err != nil {
		f.Fatalf("%s: %v", text, err)
	}
	return n
}

// List runs a query and returns each row as its columns joined by spaces.
func (f *Fixture) List(text string, args ...any) []string {
	f.Helper()
	return f.query(f.plain(), text, args...)
}

type querier interface {
	QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error)
}

// query is List on db.
func (f *Fixture) query(db querier, text string, args ...any) (list []string) {
	f.Helper()
	rows, err := db.QueryContext(f.Context(), f.SQL(text), f.args(args...)...)
	if err != nil {
		f.Fatalf("%s: %v", text, err)
	}
	defer func() { _ = rows.Close() }()
	columns, err := rows.Columns()
	f.OK(err)
	values := make([]any, len(columns))
	for i := range values {
		values[i] = new(sql.NullString)
	}
	for rows.Next() {
		f.OK(rows.Scan(values...))
		var row []string
		for _, v := range values {
			row = append(row, v.(*sql.NullString).String)
		}
		list = append(list, strings.Join(row, " "))
	}
	f.OK(rows.Err())
	return list
}

// OK fails the test if err is not nil.
func (f *Fixture) OK(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// Is fails the test unless got and want print the same.
func (f *Fixture) Is(what string, got, want any) {
	f.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		f.Fatalf("%s:\n got %s\nwant %s", what, g, w)
	}
}

// Says fails the test unless got, printed, contains all parts. Parts may name tables as in
// SQL.
func (f *Fixture) Says(got any, parts ...string) {
	f.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), f.SQL(part)) {
			f.Fatalf("got %v, want it to say %q", got, part)
		}
	}
}

// HasClass fails the test unless the engine puts err into the class want.
func (f *Fixture) HasClass(err error, want dialect.Class) {
	f.Helper()
	f.Is(fmt.Sprintf("class of %v (%[1]T)", err), f.Engine.Dialect.Classify(err), want)
}

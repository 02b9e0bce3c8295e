package storetest

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// Engine tells the suite how to talk to an engine, and where its store differs from others.
type Engine struct {
	Dialect dialect.Dialect
	Open    func(dsn string) (*sql.DB, error)
	Quote   func(name string) string

	// Words holds pairs of a placeholder and the SQL that replaces it in tests. It must define {now},
	// and may override defaultWords.
	Words []string
	// AddSeconds is a format that adds seconds (%d) to a time (%s).
	AddSeconds string
	// TimeText, if set, is a format that converts a time (%s) to text.
	TimeText string
	// Rewrite and Arg, if set, adapt a test's SQL and each of its arguments.
	Rewrite func(text string) string
	Arg     func(arg any) any

	// Isolation is the level of [Fixture.Begin].
	Isolation sql.IsolationLevel
	// AwaitWaiter waits until one session waits for a lock of holder. It is nil if the
	// engine has no row locks.
	AwaitWaiter func(f *Fixture, holder *sql.Tx)
	// Patient, if set, returns a DSN whose lock timeout outlasts a test.
	Patient func(dsn string) string
	// KeepHints, if set, keeps a store's cached results from its last poll from expiring during a test.
	KeepHints func(dialect.Store)
	// PollEvery is the shortest pause between two checks of [Fixture.Await].
	PollEvery time.Duration
	// Tick is the resolution of the clock, if two statements can see the same time.
	Tick time.Duration

	Setting        string // a setting that the tests vary; Fixture.Inspect leaves out the warning that begins with it
	TwinReason     string // why a scheduled message dies when its id is already ready
	RetriesTwin    bool   // Requeue retries such a message instead of scheduling it
	KeepsRenewal   bool   // Settle does not renew a lease that already ends a little later than a renewed one would
	NumbersAsNamed bool   // Settle numbers parked and done rows in the order of its lists, not by seq
	ListsChanges   bool   // ALTER TABLE takes a list of changes
	ReadsBlocked   bool   // Ready returns the payloads of blocked rows
}

// Text is an argument for a text column of the outbox. Some engines store those as bytes.
type Text string

var defaultWords = []string{
	"{arg}", "?", // the only argument of a statement
	"{past}", "'2001-01-01'",
	"{true}", "1",
	"{key}", "key",
	"{payload}", "payload",
	"{nobody}", "''", // the owner of a free lane
	"{scheduled}", "'scheduled'", "{retry}", "'retry'", "{held}", "'held'", "{dead}", "'dead'",
	"{skip locked}", "FOR UPDATE SKIP LOCKED",
	"{no lock}", "", // a table hint to read locked rows
	"{from nothing}", "",
	"{record step 9}", "UPDATE {meta} SET step = 9",
	"{thing}", "{schema}.{name:thing}", // see Cause
	// These placeholders add a column that some engines need for parked rows that are not scheduled.
	"{, extra}", "", "{, value}", "", "{, extra = value}", "",
}

// SQL fills the engine's words and the table names into text.
func (f *Fixture) SQL(text string) string {
	text = strings.NewReplacer(slices.Concat(f.Engine.Words, defaultWords)...).Replace(text)
	if f.Tables.Schema == "" {
		text = strings.ReplaceAll(text, "{schema}.", "")
	}
	if f.Engine.Rewrite != nil {
		text = f.Engine.Rewrite(text)
	}
	tables := f.Tables
	tables.Lanes = max(tables.Lanes, 1) // some fixtures have no tables
	return dialect.Expand(text, tables, f.Engine.Quote)
}

func (f *Fixture) args(args ...any) []any {
	if f.Engine.Arg == nil {
		return args
	}
	list := make([]any, len(args))
	for i, arg := range args {
		list[i] = f.Engine.Arg(arg)
	}
	return list
}

// add returns SQL for the time d after at.
func (f *Fixture) add(at string, d time.Duration) string {
	return fmt.Sprintf(f.Engine.AddSeconds, at, d/time.Second)
}

func (f *Fixture) fromNow(d time.Duration) string { return f.add("{now}", d) }

// tick lets a coarse clock advance.
func (f *Fixture) tick() { time.Sleep(2 * f.Engine.Tick) }

func (f *Fixture) hasRowLocks() bool { return f.Engine.AwaitWaiter != nil }

func (f *Fixture) needRowLocks() {
	if !f.hasRowLocks() {
		f.Skip("the engine has no row locks")
	}
}

package sqlite_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/sqlite"
)

// inspect inspects through a pool with the settings of Open.
func (f *fixture) inspect() dialect.Inspection {
	f.Helper()
	in, err := f.Store.Inspect(f.Context(), open(f, f.DSN))
	f.OK(err)
	return in
}

// findings fails the test unless each finding in got contains the corresponding text in want.
func (f *fixture) findings(got []string, want ...string) {
	f.Helper()
	if !slices.EqualFunc(got, want, strings.Contains) {
		f.Errorf("findings are %q, want %q", got, want)
	}
}

func TestNewerSchemaServes(t *testing.T) {
	f := fresh(t, 1)
	f.Exec(`ALTER TABLE {meta} ADD COLUMN later TEXT; UPDATE {meta} SET step = 9`)
	applied, err := f.Store.Migrate(f.Context(), f.DB)
	f.OK(err)
	in := f.inspect()
	f.Is("steps applied, version, serves", []int{len(applied), in.Version, in.Serves}, []int{0, 9, 3})
	f.Is("the schema is the file", strings.HasSuffix(in.Schema, "a b.db"), true)
	f.findings(in.Problems)
}

func TestInspectWarnsOfDeferredTransactions(t *testing.T) {
	f := fresh(t, 1)
	for option, want := range map[string][]string{
		"": {"_txlock=immediate"}, "&_txlock=deferred": {"_txlock=immediate"}, "&_txlock=immediate": nil, "&_txlock=exclusive": nil,
	} {
		in, err := f.Store.Inspect(f.Context(), openDSN(t, f.DSN+"?_busy_timeout=1000"+option))
		f.OK(err)
		f.findings(in.Warnings, want...)
		f.findings(in.Problems)
	}
}

func TestWarningNamesCostAndAlternative(t *testing.T) {
	f := fresh(t, 1)
	f.DB = openDSN(t, f.DSN+"?"+patient)
	warnings := f.Inspect().Warnings
	f.findings(warnings, "transactions that only read take the write lock")
	f.findings(warnings, "or make a write the first statement of each transaction that writes, and then ignore this warning")
}

func TestOneConnectionMayDefer(t *testing.T) {
	f := fresh(t, 1)
	f.DB = openDSN(t, f.DSN+"?"+patient)
	for size, want := range map[int][]string{1: nil, 2: {"_txlock=immediate"}} {
		f.DB.SetMaxOpenConns(size)
		f.findings(f.Inspect().Warnings, want...)
	}
}

func TestRelaxedDurabilityWarns(t *testing.T) {
	f := fresh(t, 1)
	for level, want := range map[string][]string{
		"OFF": {"synchronous is OFF"}, "NORMAL": {"synchronous is NORMAL"}, "FULL": nil, "EXTRA": nil,
	} {
		in, err := f.Store.Inspect(f.Context(), open(t, f.DSN+"?_synchronous="+level))
		f.OK(err)
		f.findings(in.Warnings, want...)
		f.findings(in.Problems)
	}
}

func TestUsersForeignKey(t *testing.T) {
	for _, kind := range []string{"", "ON DELETE RESTRICT", "DEFERRABLE INITIALLY DEFERRED"} {
		f := fresh(t, 1)
		f.DB = open(t, f.DSN+"?_fk=1")
		f.Insert(f.messages("a", "b")...)
		f.Exec(`CREATE TABLE event (id BLOB REFERENCES {ready} (id) ` + kind + `); INSERT INTO event SELECT id FROM {ready} WHERE seq = 1`)
		f.findings(f.inspect().Warnings, "table event has a foreign key")
		lease, before := f.Claim(0, owner), f.Messages()
		_, err := f.Store.Settle(f.Context(), f.DB, lease, time.Minute, dialect.Settlement{Archive: true, Published: at(1, 2)})
		if !errors.Is(err, dialect.ErrConstraint) || sqlite.New().Classify(err) != dialect.Other {
			t.Errorf("%q: got %v, want ErrConstraint", kind, err)
		}
		f.Is("messages after the refused settlement", f.Messages(), before)
		f.Settle(lease, dialect.Settlement{Published: at(2)})
	}
}

func TestUsersUniqueIndexIsNoDuplicateID(t *testing.T) {
	f := fresh(t, 1)
	f.Exec(`CREATE UNIQUE INDEX mine ON {ready} (key)`)
	tx, err := f.DB.BeginTx(f.Context(), nil)
	f.OK(err)
	defer func() { _ = tx.Rollback() }()
	if err := f.Store.Insert(f.Context(), tx, f.messages("k", "k")); err == nil || sqlite.New().Classify(err) != dialect.Other {
		t.Errorf("got %v of class %v, want class Other", err, sqlite.New().Classify(err))
	}
}

// TestInspectRefusesStaleReaders opens the file in ways that miss other sessions' commits.
func TestInspectRefusesStaleReaders(t *testing.T) {
	f := fresh(t, 1)
	f.Exec(`PRAGMA wal_checkpoint(TRUNCATE)`)
	for option, want := range map[string]string{"immutable=1": "immutable", "nolock=1": "nolock"} {
		in, err := f.Store.Inspect(f.Context(), open(t, f.DSN+"?"+option))
		if got := fmt.Sprint(in.Problems, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want it to name %s", option, got, want)
		}
	}
}

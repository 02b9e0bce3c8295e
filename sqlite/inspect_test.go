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
func (e *env) inspect() dialect.Inspection {
	e.Helper()
	in, err := e.store.Inspect(e.ctx, open(e, e.path))
	e.must(err)
	return in
}

// findings fails the test unless each finding in got contains the corresponding text in want.
func (e *env) findings(got []string, want ...string) {
	e.Helper()
	if !slices.EqualFunc(got, want, strings.Contains) {
		e.Errorf("findings are %q, want %q", got, want)
	}
}

func TestNewerSchemaServes(t *testing.T) {
	e := fresh(t, 1)
	e.exec(`ALTER TABLE {meta} ADD COLUMN later TEXT; UPDATE {meta} SET step = 9`)
	applied, err := e.store.Migrate(e.ctx, e.db)
	e.must(err)
	in := e.inspect()
	e.equal([]int{len(applied), in.Version, in.Serves}, []int{0, 9, 3}, "steps applied, version, serves")
	e.equal(strings.HasSuffix(in.Schema, "a b.db"), true, "the schema is the file")
	e.findings(in.Problems)
}

func TestInspectWarnsOfDeferredTransactions(t *testing.T) {
	e := fresh(t, 1)
	for option, want := range map[string][]string{
		"": {"_txlock=immediate"}, "&_txlock=deferred": {"_txlock=immediate"}, "&_txlock=immediate": nil, "&_txlock=exclusive": nil,
	} {
		in, err := e.store.Inspect(e.ctx, openDSN(t, e.path+"?_busy_timeout=1000"+option))
		e.must(err)
		e.findings(in.Warnings, want...)
		e.findings(in.Problems)
	}
}

func TestUsersForeignKey(t *testing.T) {
	for _, kind := range []string{"", "ON DELETE RESTRICT", "DEFERRABLE INITIALLY DEFERRED"} {
		e := fresh(t, 1)
		e.db = open(t, e.path+"?_fk=1")
		e.insert(e.messages("a", "b")...)
		e.exec(`CREATE TABLE event (id BLOB REFERENCES {ready} (id) ` + kind + `); INSERT INTO event SELECT id FROM {ready} WHERE seq = 1`)
		e.findings(e.inspect().Warnings, "table event has a foreign key")
		lease, before := e.claim(0), e.dump()
		_, err := e.store.Settle(e.ctx, e.db, lease, time.Minute, dialect.Settlement{Archive: true, Published: e.at(1, 2)})
		if !errors.Is(err, dialect.ErrConstraint) || sqlite.New().Classify(err) != dialect.Other {
			t.Errorf("%q: got %v, want ErrConstraint", kind, err)
		}
		e.same(before, "the refused settlement")
		e.settle(lease, dialect.Settlement{Published: e.at(2)})
	}
}

func TestUsersUniqueIndexIsNoDuplicateID(t *testing.T) {
	e := fresh(t, 1)
	e.exec(`CREATE UNIQUE INDEX mine ON {ready} (key)`)
	tx, err := e.db.BeginTx(e.ctx, nil)
	e.must(err)
	defer func() { _ = tx.Rollback() }()
	if err := e.store.Insert(e.ctx, tx, e.messages("k", "k")); err == nil || sqlite.New().Classify(err) != dialect.Other {
		t.Errorf("got %v of class %v, want class Other", err, sqlite.New().Classify(err))
	}
}

// TestInspectRefusesStaleReaders opens the file in ways that miss other sessions' commits.
func TestInspectRefusesStaleReaders(t *testing.T) {
	e := fresh(t, 1)
	e.exec(`PRAGMA wal_checkpoint(TRUNCATE)`)
	for option, want := range map[string]string{"immutable=1": "immutable", "nolock=1": "nolock"} {
		in, err := e.store.Inspect(e.ctx, open(t, e.path+"?"+option))
		if got := fmt.Sprint(in.Problems, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want it to name %s", option, got, want)
		}
	}
}

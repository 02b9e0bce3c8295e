// Package routinetest tests an engine's stored routines, and how the conformance suite and the benchmark treat them.
package routinetest

import (
	"context"
	"database/sql"
	"regexp"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// SuiteLeavesNone checks that the suite drops the routines that its scenarios create.
func SuiteLeavesNone(t *testing.T, target conformance.Target) {
	t.Helper()
	target.Dialect = LeavesNone(t, target.Dialect, target.Open)
	// The first scenario calls Outbox.Migrate.
	for _, r := range check(t, target, "Relay/NoTransactionWhilePublishing|Routine/RollbackLeavesNothing") {
		if r.Status != conformance.Passed {
			t.Errorf("%s is %s, want it to pass: %s%s", r.Name, r.Status, r.Got, r.Reason)
		}
	}
}

// check runs the scenarios that match a pattern.
func check(t *testing.T, target conformance.Target, pattern string) []conformance.Result {
	t.Helper()
	target.Short = true
	report, err := conformance.Check(t.Context(), target, conformance.Options{Match: regexp.MustCompile("^(" + pattern + ")$")})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("OUTBOX_SEED=%d", report.Seed)
	return report.Results
}

// LeavesNone wraps d. The test fails if any outbox that used the result still has routines at the end.
func LeavesNone(t *testing.T, d dialect.Dialect, open func(context.Context) (*sql.DB, error)) dialect.Dialect {
	t.Helper()
	db, err := open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w := &watched{Dialect: d}
	t.Cleanup(func() {
		defer db.Close() //nolint:errcheck // nothing is written
		for tables, v := range w.stores.Range {
			store, _ := v.(dialect.Store)
			if found, err := List(context.Background(), store, db); err != nil || len(found) > 0 {
				t.Errorf("the outbox %+v has %d routines (error: %v), want none", tables, len(found), err)
			}
		}
	})
	return w
}

// List returns the store's routines that exist on the server.
func List(ctx context.Context, store dialect.Store, db *sql.DB) (found []optional.FoundRoutine, err error) {
	if e, ok := sqlroutine.Of(storetest.Resolve(store)); ok {
		err = e.Read(ctx, db, func(tx *sql.Tx) (err error) {
			found, err = e.List(ctx, tx)
			return err
		})
	}
	return found, err
}

// watched is a dialect that remembers its stores.
type watched struct {
	dialect.Dialect
	stores sync.Map // by dialect.Tables
}

// Bind implements [dialect.Dialect].
func (w *watched) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := w.Dialect.Bind(tables)
	if err == nil {
		w.stores.Store(tables, store)
	}
	return store, err
}

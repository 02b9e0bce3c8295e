// Package movetest runs the Move scenarios between an engine and SQLite.
package movetest

import (
	"context"
	"database/sql"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/sqlite"
)

// needLog lists the scenarios that do not apply to a server without a sound log.
var needLog = []string{"Move/CarriesTheLog", "Move/CarriesSubscribers", "Move/RefusesToLeaveUnread"}

// Run runs the matching scenarios in both directions.
func Run(t *testing.T, engine conformance.Target, match string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "outbox.db")
	file := conformance.Target{Dialect: sqlite.New(), Open: func(context.Context) (*sql.DB, error) { return sqlite.Open(path) }}
	for _, pair := range [][2]conformance.Target{{engine, file}, {file, engine}} {
		from := pair[0]
		from.MoveTo, from.Short, from.Skip = &pair[1], true, engine.Skip
		report, err := conformance.Check(t.Context(), from, conformance.Options{Match: regexp.MustCompile("^Move/(" + match + ")"), Parallel: 1})
		if err != nil {
			t.Fatal(err)
		}
		for _, result := range report.Results {
			refusesLog := slices.Contains(needLog, result.Name) && result.NotApplicable
			if result.Status != conformance.Passed && !refusesLog && engine.Skip[result.Name] == "" {
				t.Errorf("%s from %s, OUTBOX_SEED=%d: %v%s", result.Name, report.Engine, report.Seed, result, result.Reason)
			}
		}
	}
}

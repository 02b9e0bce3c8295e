package integration_test

import (
	"context"
	"database/sql"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

func target(t *testing.T, engine string) conformance.Target {
	dsn := dsnOf(t, engine)
	d, db, err := open(dsn)
	must(t, err)
	must(t, db.Close())
	return conformance.Target{Dialect: d, Source: dsn, Open: func(context.Context) (*sql.DB, error) {
		_, db, err := open(dsn)
		return db, err
	}}
}

// onRing lists the scenarios that use each engine once as source and once as target.
var onRing = []string{"ResumesAfterKills", "FencesBothSides", "ForwardsInOrder", "CarriesRoutines", "CarriesSubscribers"}

// TestPairs moves an outbox from each engine to the next. The first pair runs every scenario.
// With OUTBOX_FULL=1, every step is interrupted.
func TestPairs(t *testing.T) {
	level.Long(t, "moves between pairs of engines")
	for i, from := range engines {
		to := engines[(i+1)%len(engines)]
		for _, s := range conformance.Scenarios() {
			name, ok := strings.CutPrefix(s.Name, "Move/")
			if !ok || i > 0 && !slices.Contains(onRing, name) {
				continue
			}
			t.Run(from+"-"+to+"/"+name, func(t *testing.T) {
				t.Parallel()
				source := target(t, from)
				source.MoveTo, source.Short = new(target(t, to)), !level.Full()
				report, err := conformance.Check(t.Context(), source, conformance.Options{Match: regexp.MustCompile(s.Name)})
				must(t, err)
				t.Logf("OUTBOX_SEED=%d %v", report.Seed, report.Results[0].Notes)
				if result := report.Results[0]; result.Status != conformance.Passed {
					t.Error(result, result.Reason)
				}
			})
		}
	}
}

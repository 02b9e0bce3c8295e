package storetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

// ownTables names the tests that need a new outbox.
var ownTables = []string{
	"EditDuringMove", "EraseDuringMove", "Identity", "MoveHoldsLanes", "NewerSchema", "Reports", "Stamp", // they change the schema
	"Discard", "Horizon", "ParkedFilters", "Purge", "ReplayAfterAPurge", "SettleMoves", // they expect sequences to start at 1
	"ArchiveCost", "KeyCostFlat", "LogCost", "PartsCost", "NextDueReadsFew", "ShelfCostFlat", "SubscriberCost", // other tests' deleted rows and statistics would count
}

// Run runs the suite. It calls unmigrated for a new outbox without tables.
//
// A migration costs more than most tests, so those share one outbox. Each finds it empty, and has a new
// store and pool.
func Run(t *testing.T, unmigrated func(*testing.T) *Fixture) { run(t, unmigrated, func(*Fixture) {}) }

// RunWithUsersColumns is like [Run], with [Fixture.AddUsersColumns] on the shared outbox.
func RunWithUsersColumns(t *testing.T, unmigrated func(*testing.T) *Fixture) {
	run(t, unmigrated, (*Fixture).AddUsersColumns)
}

func run(t *testing.T, unmigrated func(*testing.T) *Fixture, alter func(*Fixture)) {
	migrated := func(t *testing.T) *Fixture {
		f := unmigrated(t)
		f.Migrate()
		return f
	}
	altered := func() *Fixture {
		f := migrated(t)
		alter(f)
		return f
	}
	shared := altered()
	for _, test := range tests {
		passed := t.Run(test.name, func(t *testing.T) {
			if slices.Contains(ownTables, test.name) {
				test.run(migrated(t))
				return
			}
			test.run(shared.reuse(t))
		})
		if !passed {
			shared = altered() // the test may have left locks
		}
	}
	t.Run("UsersColumns", func(t *testing.T) { testUsersColumns(unmigrated(t)) })
	for range 5 {
		t.Run("MigrateRaced", func(t *testing.T) { testMigrateRaced(unmigrated(t)) })
	}
	for _, n := range []int{1, 33, dialect.MaxLanes} {
		t.Run(fmt.Sprint("Lanes=", n), func(t *testing.T) { testLanes(unmigrated(t), n) })
	}
}

// reuse empties the outbox, and returns a fixture for another test on it. Sequences keep their values.
func (f *Fixture) reuse(tb testing.TB) *Fixture {
	tb.Helper()
	g := f.in(tb)
	g.Clear()
	for table := range strings.FieldsSeq("{inbox} {revision} {progress} {audit} {relay} {receiver} {control}") {
		g.Exec(`DELETE FROM ` + table)
	}
	g.Exec(`UPDATE {lane} SET epoch = 0, served_at = {past}`)
	g.Exec(`UPDATE {meta} SET purge_at = {past}`)
	g.DB = g.Open(g.DSN)
	g.Bind()
	return g
}

package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestSessionDatabase runs everything in the session's database, and checks that a session
// without one is refused.
func TestSessionDatabase(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g := &fixture{storetest.Fixture{TB: t, Engine: engine, DSN: dsns.WithDatabase(f.DSN, f.Tables.Schema), Tables: dialect.Tables{Prefix: "other", Lanes: lanes}}}
		g.DB, g.Plain = g.Open(g.DSN), g.Open(g.DSN)
		g.Bind()
		g.Migrate()
		g.everything()

		h := unmigrated(t, dsns.WithDatabase(f.DSN, ""))
		problems := h.Inspect().Problems
		h.Says(problems, "no database is selected")
		h.Is("problems", len(problems), 1)
		if _, err := h.Store.Migrate(t.Context(), h.DB); err == nil {
			t.Error("Migrate succeeded without a database, want an error")
		}
	})
}

func TestNamesComeBack(t *testing.T) {
	// An alias would lose a leading space.
	onEach(t, func(_ *testing.T, f *fixture) { f.CheckNamesComeBack("insert", 300, "x") })
}

package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestSearchPath runs everything in the session's schema.
func TestSearchPath(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g := &fixture{storetest.Fixture{TB: t, Engine: engine, DSN: with(f.DSN, "search_path", f.Tables.Schema), Tables: dialect.Tables{Prefix: "other", Lanes: lanes}}}
		g.DB = g.Open(g.DSN)
		g.Bind()
		g.Migrate()
		g.everything()
	})
}

func TestNamesComeBack(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) { f.CheckNamesComeBack("insert", 300, "") })
}

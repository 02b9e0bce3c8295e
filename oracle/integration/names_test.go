package integration_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestNames runs everything with names that need quoting, look like placeholders, or have the
// maximum length.
func TestNames(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for name, tables := range map[string]dialect.Tables{
			"Quoted":       {Schema: `Odd x `, Prefix: "order"},
			"Placeholders": {Schema: "{ready} $1 ? :1", Prefix: "{filter} {list} %d ? :2 --"},
			"Apostrophe":   {Schema: `o'ne \ `, Prefix: `'; DROP`},
			"Longest":      {Schema: "S" + strings.Repeat("ß", 50), Prefix: strings.Repeat("ü", 54)},
		} {
			t.Run(name, func(t *testing.T) {
				if name == "Longest" {
					needsOracle(t, server.DSN, "PostgreSQL cuts names at 63 bytes")
				}
				f := unmade(t, server.DSN)
				tables.Lanes = lanes
				tables.Schema += storetest.Random()
				f.Tables = tables
				f.Bind()
				f.make()
				f.Migrate()
				f.everything()
			})
		}
	})
}

// TestSessionSchema runs everything in the session's schema.
func TestSessionSchema(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g := f.as("s" + storetest.Random())
		g.Tables = dialect.Tables{Prefix: "other", Lanes: lanes}
		g.Bind()
		g.Migrate()
		g.everything()
	})
}

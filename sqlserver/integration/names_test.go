package integration_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestNames runs everything with names that need quoting, look like placeholders, or have the
// maximum length.
func TestNames(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		for name, tables := range map[string]dialect.Tables{
			"Quoted":       {Schema: `Odd "x" `, Prefix: "order"},
			"Bracketed":    {Schema: "a]b[ ", Prefix: "]];\n--["},
			"Placeholders": {Schema: "{ready} $1 @p1", Prefix: "{filter} {key} %d ? @p2 --"},
			"Apostrophe":   {Schema: `o'ne \ `, Prefix: `'"; DROP`},
			"Longest":      {Schema: strings.Repeat("ß", 58), Prefix: strings.Repeat("ü", 54)},
			"Beyond":       {Schema: "x😀 ", Prefix: "😀"},
		} {
			t.Run(name, func(t *testing.T) {
				if name == "Longest" {
					d.needsServer(t, "names over 63 bytes")
				}
				f := unmigrated(t, d)
				tables.Lanes = lanes
				tables.Schema += storetest.Random()
				f.Tables = tables
				f.Bind()
				f.Migrate()
				f.everything()
			})
		}
	})
}

// TestSessionSchema runs everything in the session's schema.
func TestSessionSchema(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		f := unmigrated(t, d)
		f.Tables = dialect.Tables{Prefix: "other" + storetest.Random(), Lanes: lanes}
		f.Bind()
		f.Migrate()
		f.everything()
		for _, table := range []string{"{ready}", "{parked}", "{done}", "{lane}", "{inbox}", "{meta}"} {
			f.Exec(`DROP TABLE ` + table)
		}
	})
}

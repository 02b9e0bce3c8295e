package sqlserver_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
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

// TestBindRefuses tries names that the server would alter.
func TestBindRefuses(t *testing.T) {
	for name, tables := range map[string]dialect.Tables{
		"Empty":     {Lanes: 1},
		"Long":      {Prefix: strings.Repeat("x", 109), Lanes: 1},
		"LongBytes": {Prefix: strings.Repeat("ü", 55), Lanes: 1},
		"Schema":    {Schema: strings.Repeat("x", 129), Prefix: "x", Lanes: 1},
		"Space":     {Prefix: "x ", Lanes: 1},
		"Temporary": {Prefix: "#x", Lanes: 1},
		"Variable":  {Schema: "@x", Prefix: "x", Lanes: 1},
		"NotUTF8":   {Schema: "\xff", Prefix: "x", Lanes: 1},
		"NUL":       {Schema: "a\x00b", Prefix: "x", Lanes: 1},
		"NoLanes":   {Prefix: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := sqlserver.New().Bind(tables); err == nil {
				t.Fatalf("%+v were bound", tables)
			}
		})
	}
}

// TestLongestSuffix checks that Bind allows for the longest name in the schema.
func TestLongestSuffix(t *testing.T) {
	store, err := sqlserver.New().Bind(dialect.Tables{Prefix: strings.Repeat("x", 108), Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	longest := 0
	for _, step := range store.Steps() {
		for _, m := range regexp.MustCompile(`\[(xxx[^]]*)\]`).FindAllStringSubmatch(step.SQL, -1) {
			longest = max(longest, len(m[1]))
		}
	}
	if longest != 128 {
		t.Errorf("the longest name has %d bytes, not 128", longest)
	}
}

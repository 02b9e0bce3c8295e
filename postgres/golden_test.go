package postgres_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestStatements compares every statement with the golden file, using names that need quoting.
func TestStatements(t *testing.T) {
	store, err := postgres.New().Bind(dialect.Tables{Schema: `Odd "x"`, Prefix: "order", Lanes: storetest.GoldenLanes})
	if err != nil {
		t.Fatal(err)
	}
	storetest.Golden(t, "statements.sql", postgres.Rendered(store))
}

// TestNames runs everything with names that need quoting, look like placeholders, or have the
// maximum length.
func TestNames(t *testing.T) {
	for _, server := range containers.Servers(t, "postgres") {
		for name, tables := range map[string]dialect.Tables{
			"Quoted":       {Schema: `Odd "x" `, Prefix: "order"},
			"Placeholders": {Schema: "{ready} $1 ?", Prefix: "{filter} %d :a @b --"},
			"Apostrophe":   {Schema: `o'ne \`, Prefix: `'"; DROP`},
			"Longest":      {Schema: strings.Repeat("ß", 31), Prefix: strings.Repeat("ü", 21) + "x"},
		} {
			t.Run(server.Version+"/"+name, func(t *testing.T) {
				f := unmigrated(t, server.DSN)
				tables.Lanes = lanes
				tables.Schema += storetest.Random()[:max(0, min(12, 63-len(tables.Schema)))]
				f.Tables = tables
				f.Bind()
				f.Migrate()
				f.everything()
			})
		}
	}
}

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

// TestBindRefuses tries names that the server would truncate or reject.
func TestBindRefuses(t *testing.T) {
	for name, tables := range map[string]dialect.Tables{
		"Empty":     {Lanes: 1},
		"Long":      {Prefix: strings.Repeat("x", 44), Lanes: 1},
		"LongBytes": {Prefix: strings.Repeat("ü", 22), Lanes: 1},
		"Schema":    {Schema: strings.Repeat("x", 64), Prefix: "x", Lanes: 1},
		"NUL":       {Schema: "a\x00b", Prefix: "x", Lanes: 1},
		"NoLanes":   {Prefix: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := postgres.New().Bind(tables); err == nil {
				t.Fatalf("%+v were bound", tables)
			}
		})
	}
}

// TestLongestSuffix checks that Bind allows for the longest name in the schema.
func TestLongestSuffix(t *testing.T) {
	store, err := postgres.New().Bind(dialect.Tables{Prefix: strings.Repeat("x", 43), Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	longest := 0
	for _, step := range store.Steps() {
		for i, name := range strings.Split(step.SQL, `"`) {
			if i%2 == 1 && strings.HasPrefix(name, "xxx") {
				longest = max(longest, len(name))
			}
		}
	}
	if longest != 63 {
		t.Errorf("the longest name has %d bytes, not 63", longest)
	}
}

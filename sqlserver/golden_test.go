package sqlserver_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestStatements compares every statement with the golden file, using names that need quoting.
func TestStatements(t *testing.T) {
	store, err := sqlserver.New().Bind(dialect.Tables{Schema: `a]b[`, Prefix: `]]; -- '`, Lanes: storetest.GoldenLanes})
	if err != nil {
		t.Fatal(err)
	}
	storetest.Golden(t, "statements.sql", sqlserver.Rendered(store))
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

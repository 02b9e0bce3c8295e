package mysql_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// TestStatements compares every statement with the golden file, using names that need quoting.
func TestStatements(t *testing.T) {
	store, err := mysql.New().Bind(dialect.Tables{Schema: `Odd "x"`, Prefix: "order", Lanes: storetest.GoldenLanes})
	if err != nil {
		t.Fatal(err)
	}
	storetest.Golden(t, "statements.sql", mysql.Rendered(store))
}

// TestBindRefuses tries names that the server would truncate or reject.
func TestBindRefuses(t *testing.T) {
	for name, tables := range map[string]dialect.Tables{
		"Empty":     {Lanes: 1},
		"Long":      {Prefix: strings.Repeat("x", 45), Lanes: 1},
		"LongBytes": {Prefix: strings.Repeat("ü", 23), Lanes: 1},
		"Schema":    {Schema: strings.Repeat("x", 65), Prefix: "x", Lanes: 1},
		"Space":     {Prefix: "x ", Lanes: 1},
		"Plane":     {Prefix: "x😀", Lanes: 1},
		"NotUTF8":   {Schema: "\xff", Prefix: "x", Lanes: 1},
		"NUL":       {Schema: "a\x00b", Prefix: "x", Lanes: 1},
		"NoLanes":   {Prefix: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := mysql.New().Bind(tables); err == nil {
				t.Fatalf("%+v were bound", tables)
			}
		})
	}
}

// TestLongestSuffix checks that Bind allows for the longest name in the schema.
func TestLongestSuffix(t *testing.T) {
	store, err := mysql.New().Bind(dialect.Tables{Prefix: strings.Repeat("x", 44), Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	longest := 0
	for _, step := range store.Steps() {
		for i, name := range strings.Split(step.SQL, "`") {
			if i%2 == 1 && strings.HasPrefix(name, "xxx") {
				longest = max(longest, len(name))
			}
		}
	}
	if longest != 64 {
		t.Errorf("the longest name has %d bytes, not 64", longest)
	}
}

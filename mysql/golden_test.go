package mysql_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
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

// TestNames runs everything with names that need quoting, look like placeholders, or have the
// maximum length.
func TestNames(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for name, tables := range map[string]dialect.Tables{
			"Quoted":       {Schema: `Odd "x" `, Prefix: "order"},
			"Backquoted":   {Schema: "a`b ", Prefix: "`;\n--`"},
			"Placeholders": {Schema: "{ready} $1 ?", Prefix: "{filter} {key} %d ? --"},
			"Apostrophe":   {Schema: `o'ne \ `, Prefix: `'"; DROP`},
			"Longest":      {Schema: strings.Repeat("ß", 26), Prefix: strings.Repeat("ü", 22)},
		} {
			t.Run(name, func(t *testing.T) {
				f := unmigrated(t, server.DSN)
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

// TestSessionDatabase runs everything in the session's database, and checks that a session
// without one is refused.
func TestSessionDatabase(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g := &fixture{storetest.Fixture{TB: t, Engine: engine, DSN: database(f.DSN, f.Tables.Schema), Tables: dialect.Tables{Prefix: "other", Lanes: lanes}}}
		g.DB, g.Plain = g.Open(g.DSN), g.Open(g.DSN)
		g.Bind()
		g.Migrate()
		g.everything()

		h := unmigrated(t, database(f.DSN, ""))
		found, err := h.Store.Inspect(t.Context(), h.DB)
		h.OK(err)
		if len(found.Problems) != 1 || !strings.Contains(found.Problems[0], "no database is selected") {
			t.Errorf("problems: %q", found.Problems)
		}
		if _, err := h.Store.Migrate(t.Context(), h.DB); err == nil {
			t.Error("migrated without a database")
		}
	})
}

// database is the DSN with another database.
func database(dsn, name string) string {
	u, err := url.Parse(dsn)
	if err != nil {
		panic("the server's DSN is not a URL")
	}
	u.Path = "/" + name
	return u.String()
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

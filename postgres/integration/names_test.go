package integration_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/skeleton"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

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

// TestNamesComeBack checks that the server reads quoted names back unchanged.
func TestNamesComeBack(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		source := rand.New(rand.NewPCG(1, 2))
		for range 300 {
			name := skeleton.Name(source, 20)
			store, err := postgres.New().Bind(dialect.Tables{Prefix: name, Lanes: 1})
			if err != nil {
				continue // it is refused
			}
			_, quoted, _ := strings.Cut(peek.Statement(store, "insert"), "INSERT INTO ")
			quoted = regexp.MustCompile(`^(U&)?("[^"]*")+`).FindString(quoted)
			rows, err := f.DB.QueryContext(t.Context(), "SELECT 1 AS "+quoted) //nolint:rowserrcheck // no row is read
			f.OK(err)
			columns, err := rows.Columns()
			f.OK(err)
			f.OK(rows.Close()) //nolint:sqlclosecheck // in a loop
			f.Is("the column", columns[0], name)
		}
	})
}

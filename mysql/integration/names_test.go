package integration_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/skeleton"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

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
		g := &fixture{storetest.Fixture{TB: t, Engine: engine, DSN: dsns.WithDatabase(f.DSN, f.Tables.Schema), Tables: dialect.Tables{Prefix: "other", Lanes: lanes}}}
		g.DB, g.Plain = g.Open(g.DSN), g.Open(g.DSN)
		g.Bind()
		g.Migrate()
		g.everything()

		h := unmigrated(t, dsns.WithDatabase(f.DSN, ""))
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

// TestNamesComeBack checks that the server reads quoted names back unchanged.
func TestNamesComeBack(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		source := rand.New(rand.NewPCG(1, 2))
		for range 300 {
			name := "x" + skeleton.Name(source, 20) // an alias loses its leading space
			store, err := mysql.New().Bind(dialect.Tables{Prefix: name, Lanes: 1})
			if err != nil {
				continue // it is refused
			}
			quoted := regexp.MustCompile("(`[^`]*`)+").FindString(peek.Statement(store, "insert"))
			rows, err := f.DB.QueryContext(t.Context(), "SELECT 1 AS "+quoted) //nolint:rowserrcheck // no row is read
			f.OK(err)
			columns, err := rows.Columns()
			f.OK(err)
			f.OK(rows.Close()) //nolint:sqlclosecheck // in a loop
			f.Is("the column", columns[0], name)
		}
	})
}

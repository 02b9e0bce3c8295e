package storetest

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/skeleton"
)

// oddNames need quoting or look like placeholders. Each engine adds its longest names.
var oddNames = map[string]dialect.Tables{
	"Quoted":       {Schema: `Odd "x" `, Prefix: "order"},
	"Backquoted":   {Schema: "a`b ", Prefix: "`;\n--`"},
	"Bracketed":    {Schema: "a]b[ ", Prefix: "]];\n--["},
	"Apostrophe":   {Schema: `o'ne \ `, Prefix: `'"; DROP`},
	"Placeholders": {Schema: "{ready} $1 ? :1 @p1", Prefix: "{filter} {key} {list} %d ? :a :2 @b @p2 --"},
	"Emoji":        {Schema: "x😀 ", Prefix: "😀"},
}

// testNames runs everything with odd names.
func (s Schema) testNames(t *testing.T) {
	each(t, oddNames, s.Names, s.Skip, func(t *testing.T, names dialect.Tables) {
		f := s.Unmigrated(t)
		if f.Tables.Prefix = names.Prefix; f.Tables.Schema != "" {
			f.Tables.Schema = names.Schema + Random()
		}
		f.Bind()
		if s.Renamed != nil {
			s.Renamed(f)
		}
		f.Migrate()
		s.Everything(f)
	})
}

// Bound returns the store for tables.
func Bound(tb testing.TB, d dialect.Dialect, tables dialect.Tables) dialect.Store {
	tb.Helper()
	store, err := d.Bind(tables)
	if err != nil {
		tb.Fatal(err)
	}
	return store
}

// CheckBind checks that Bind accepts the longest prefix that keeps all names within the server's limit in
// bytes. Bind must refuse the tables in refused, and names that no server accepts.
func CheckBind(t *testing.T, d dialect.Dialect, limit int, refused map[string]dialect.Tables) {
	const longestSuffix = 20
	prefix, longest := strings.Repeat("x", limit-longestSuffix), 0
	for _, step := range Bound(t, d, dialect.Tables{Prefix: prefix, Lanes: 1}).Steps() {
		for _, name := range regexp.MustCompile(`(?i)xxx\w*`).FindAllString(step.SQL, -1) {
			longest = max(longest, len(name))
		}
	}
	if longest != limit {
		t.Errorf("the longest name has %d bytes, want %d", longest, limit)
	}
	each(t, map[string]dialect.Tables{
		"NoPrefix":   {Lanes: 1},
		"NoLanes":    {Prefix: "x"},
		"LongPrefix": {Prefix: prefix + "x", Lanes: 1},
		"LongBytes":  {Prefix: strings.Repeat("ü", len(prefix)/2+1), Lanes: 1},
		"LongSchema": {Schema: strings.Repeat("x", limit+1), Prefix: "x", Lanes: 1},
		"NUL":        {Schema: "a\x00b", Prefix: "x", Lanes: 1},
	}, refused, nil, func(t *testing.T, tables dialect.Tables) {
		if _, err := d.Bind(tables); err == nil {
			t.Errorf("Bind accepted %+v, want an error", tables)
		}
	})
}

// insertedTable finds the quoted name in a store's statement that inserts messages.
var insertedTable = regexp.MustCompile("INSERT INTO ((?:U&)?(?:\"[^\"]*\")+|(?:`[^`]*`)+)")

// CheckNamesComeBack quotes n random names as the store does in the named INSERT statement, and
// checks that the server returns them unchanged. Each name begins with start.
func (f *Fixture) CheckNamesComeBack(statement string, n int, start string) {
	source := rand.New(rand.NewPCG(1, 2))
	for range n {
		name := start + skeleton.Name(source, 20)
		store, err := f.Engine.Dialect.Bind(dialect.Tables{Prefix: name, Lanes: 1})
		if err != nil {
			continue
		}
		quoted := insertedTable.FindStringSubmatch(peek.Statement(store, statement))[1]
		rows, err := f.DB.QueryContext(f.Context(), "SELECT 1 AS "+quoted) //nolint:rowserrcheck // no row is read
		f.OK(err)
		columns, err := rows.Columns()
		f.OK(errors.Join(err, rows.Close())) //nolint:sqlclosecheck // in a loop
		f.Is("the column's name", columns[0], name)
	}
}

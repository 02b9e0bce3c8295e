package postgres_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/skeleton"
	"github.com/outbox-suite/outbox/postgres"
)

// FuzzNames checks that names change only the quoted identifiers of statements.
func FuzzNames(f *testing.F) {
	skeleton.Fuzz(f, '"', '"', func(schema, prefix string) (string, bool) {
		store, err := postgres.New().Bind(dialect.Tables{Schema: schema, Prefix: prefix, Lanes: 3})
		if err != nil {
			return "", false
		}
		return unescape(postgres.Rendered(store)), true
	}, skeleton.Same)
}

// tokens finds comments, literals and quoted names.
var tokens = regexp.MustCompile(`--.*|'[^']*'|(U&)?("[^"]*")+`)

// unescape turns the names with Unicode escapes into plain quoted names.
func unescape(text string) string {
	if !strings.Contains(text, "U&") {
		return text
	}
	escapes := strings.NewReplacer(`\\`, `\`, `\0027`, `'`, `\0024`, `$`)
	return tokens.ReplaceAllStringFunc(text, func(token string) string {
		if name, ok := strings.CutPrefix(token, "U&"); ok {
			return escapes.Replace(name)
		}
		return token
	})
}

// TestNamesComeBack checks that the server reads quoted names back unchanged.
func TestNamesComeBack(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		source := rand.New(rand.NewPCG(1, 2))
		for range 300 {
			name := skeleton.Name(source, 20)
			if _, err := postgres.New().Bind(dialect.Tables{Prefix: name, Lanes: 1}); err != nil {
				continue // it is refused
			}
			rows, err := f.DB.QueryContext(t.Context(), "SELECT 1 AS "+postgres.Quote(name)) //nolint:rowserrcheck // no row is read
			f.OK(err)
			columns, err := rows.Columns()
			f.OK(err)
			f.OK(rows.Close()) //nolint:sqlclosecheck // in a loop
			f.Is("the column", columns[0], name)
		}
	})
}

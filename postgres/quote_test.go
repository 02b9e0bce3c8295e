package postgres_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/skeleton"
	"github.com/outbox-suite/outbox/postgres"
)

// FuzzNames checks that names change only the quoted identifiers of statements.
func FuzzNames(f *testing.F) {
	skeleton.Fuzz(f, postgres.New(), `""`, func(s dialect.Store) string { return unescape(postgres.Rendered(s)) }, nil)
}

var regclass = regexp.MustCompile(`E'[^']*'::regclass`)

// tokens finds comments, literals and quoted names.
var tokens = regexp.MustCompile(`--.*|` + regclass.String() + `|'[^']*'|(U&)?("[^"]*")+`)

// unescape turns the names with Unicode escapes, and those in regclass literals, into plain quoted names.
func unescape(text string) string {
	inLiteral := strings.NewReplacer(`\x5c`, `\`, `\x27`, `'`, `\x24`, `$`)
	escapes := strings.NewReplacer(`\\`, `\`, `\0027`, `'`, `\0024`, `$`, `\002d`, `-`)
	pattern := tokens
	if !strings.Contains(text, "U&") {
		pattern = regclass // much faster, and enough if no name is escaped
	}
	return pattern.ReplaceAllStringFunc(text, func(token string) string {
		if name, ok := strings.CutPrefix(token, "U&"); ok {
			return escapes.Replace(name)
		}
		if name, ok := strings.CutPrefix(token, "E'"); ok {
			return inLiteral.Replace(strings.TrimSuffix(name, "'::regclass"))
		}
		return token
	})
}

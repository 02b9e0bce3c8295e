// Package skeleton strips quoted names from SQL, to test that a name cannot alter the
// rest of a statement.
package skeleton

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

// Of replaces each quoted name in text with a placeholder and also returns the names. A
// doubled closing character is an escape. Comments and string literals are skipped. It
// fails on an unterminated name or literal.
func Of(text string, opening, closing byte) (skeleton string, names []string, err error) {
	var b strings.Builder
	// until splits rest at the closing character.
	until := func(rest string, end byte) (inside, behind string, err error) {
		var name strings.Builder
		for i := 0; i < len(rest); i++ {
			if rest[i] == end {
				if i+1 == len(rest) || rest[i+1] != end {
					return name.String(), rest[i+1:], nil
				}
				i++
			}
			name.WriteByte(rest[i])
		}
		return "", "", fmt.Errorf("no closing %q after %q", end, b.String())
	}
	for text != "" {
		switch c := text[0]; {
		case strings.HasPrefix(text, "--"):
			comment, behind, _ := strings.Cut(text, "\n")
			b.WriteString(comment + "\n")
			text = behind
		case c == '\'':
			inside, behind, err := until(text[1:], c)
			if err != nil {
				return "", nil, err
			}
			b.WriteString("'" + inside + "'")
			text = behind
		case c == opening:
			name, behind, err := until(text[1:], closing)
			if err != nil {
				return "", nil, err
			}
			b.WriteString("NAME")
			names = append(names, name)
			text = behind
		default:
			b.WriteByte(c)
			text = text[1:]
		}
	}
	return b.String(), names, nil
}

// Fuzz checks that any schema and prefix that d accepts change only the names in the
// statements. quotes holds the opening and the closing character of a name, and render returns
// all statements of a store. equal, if set, replaces the exact comparison of names.
func Fuzz(f *testing.F, d dialect.Dialect, quotes string, render func(dialect.Store) string, equal func(got, want string) bool) {
	f.Helper()
	for _, name := range Names {
		f.Add("", name)
		f.Add(name, name)
	}
	const plainSchema, plainPrefix = "THE_SCHEMA", "THE_PREFIX"
	bind := func(tb testing.TB, schema, prefix string) (text string, names []string, ok bool) {
		tb.Helper()
		store, err := d.Bind(dialect.Tables{Schema: schema, Prefix: prefix, Lanes: 3})
		if err != nil {
			return "", nil, false
		}
		text, names, err = Of(render(store), quotes[0], quotes[1])
		if err != nil {
			tb.Fatal(err)
		}
		return text, names, true
	}
	f.Fuzz(func(t *testing.T, schema, prefix string) {
		plain := ""
		if schema != "" {
			plain = plainSchema
		}
		want, plainNames, _ := bind(t, plain, plainPrefix)
		got, names, ok := bind(t, schema, prefix)
		if !ok {
			return // Bind refuses the names
		}
		if got != want || len(names) != len(plainNames) {
			t.Fatalf("schema %q and prefix %q change more than names:\n%s", schema, prefix, got)
		}
		for i, name := range plainNames {
			switch {
			case strings.HasPrefix(name, plainPrefix):
				name = prefix + strings.TrimPrefix(name, plainPrefix)
			case name == plainSchema:
				name = schema
			}
			if names[i] != name && (equal == nil || !equal(names[i], name)) {
				t.Errorf("name %d is %q, want %q", i, names[i], name)
			}
		}
	})
}

// Names lists names that often break quoting.
var Names = []string{
	"outbox", "order", `a"b`, `"`, `""`, "a`b", "``", "a]b", "]]", "[x", "'; DROP TABLE x; --", "a'b", `\`, `a\"b`,
	"-- x", "/* x", "{ready}", "{name:x}", "$1", "?", ":1", "@p1", "%s", "a.b", " ", "a ", "\n", "\t", "日本語", "é",
	"\u202e", "😀", "SELECT", "outbox_parked", "\xff", "a\x00b", "$$", "E'", "`; --",
}

// Name returns a random name of up to most bytes, mostly of SQL metacharacters.
func Name(source *rand.Rand, most int) string {
	characters := []rune("\"`[]'\\;-/*{}$?:@%. \n\t,()abcXYZ019_éß日")
	var b strings.Builder
	for range 1 + source.IntN(most/3) {
		b.WriteRune(characters[source.IntN(len(characters))])
	}
	return b.String()
}

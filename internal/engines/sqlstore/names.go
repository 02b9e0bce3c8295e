package sqlstore

import (
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// Qualifier returns the quoted schema and a dot, or "" if the schema is not named.
func Qualifier(t dialect.Tables, quote func(string) string) string {
	if t.Schema == "" {
		return ""
	}
	return quote(t.Schema) + "."
}

// Object returns the qualified, quoted name PREFIX_suffix.
func Object(t dialect.Tables, quote func(string) string, suffix string) string {
	return Qualifier(t, quote) + quote(t.Prefix+"_"+suffix)
}

// SchemaPlaceholder is like [Qualifier], for a text that [dialect.Expand] has yet to fill in.
func SchemaPlaceholder(t dialect.Tables) string {
	return Qualifier(t, func(string) string { return "{schema}" })
}

// Aliased puts a table's alias before each of the columns, which are separated by ", ".
func Aliased(alias, columns string) string {
	return alias + "." + strings.ReplaceAll(columns, ", ", ", "+alias+".")
}

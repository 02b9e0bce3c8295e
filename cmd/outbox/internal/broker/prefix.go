package broker

import (
	"net/url"
	"strings"

	"github.com/outbox-suite/outbox/shop"
)

// HasSchemaName reports whether text has the placeholder for a tenant's schema.
func HasSchemaName(text string) bool { return strings.Contains(text, shop.SchemaName) }

// WithSchema replaces the placeholder in text with a tenant's schema.
func WithSchema(text, schema string) string { return strings.ReplaceAll(text, shop.SchemaName, schema) }

// CutSchemaPrefix splits the option prefix of a broker's URL before the schema placeholder. shared is
// the URL with only the part before the placeholder, and rest is the remainder of the prefix.
func CutSchemaPrefix(publish string) (shared, rest string) {
	if prefix := OptionsOf(publish)["prefix"]; len(prefix) == 1 && HasSchemaName(prefix[0]) {
		i := strings.Index(prefix[0], shop.SchemaName)
		return WithPrefix(publish, prefix[0][:i]), prefix[0][i:]
	}
	return publish, ""
}

// WithPrefix replaces the option prefix of a broker's URL.
func WithPrefix(publish, prefix string) string {
	base, _, _ := strings.Cut(publish, "?")
	options := OptionsOf(publish)
	options.Del("prefix")
	if prefix != "" {
		options.Set("prefix", prefix)
	}
	// Keep the placeholder unescaped, so that opening the publisher still detects it in other options.
	return base + "?" + strings.ReplaceAll(options.Encode(), url.QueryEscape(shop.SchemaName), shop.SchemaName)
}

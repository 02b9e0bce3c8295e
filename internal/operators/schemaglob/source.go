package schemaglob

import (
	"net/url"
	"strings"
)

// InSource returns a schema's name as it stands in the source of its events.
func InSource(schema string) string { return strings.ReplaceAll(url.QueryEscape(schema), "+", "%20") }

package sqlstore

import "strings"

// ExpandLiterals is like expand, for a text that also has placeholders inside string literals. There it doubles the
// apostrophes of the names. The text's comments must have no apostrophes.
func ExpandLiterals(text string, expand func(string) string) string {
	parts := strings.Split(text, "'")
	for i, part := range parts {
		parts[i] = expand(part)
		if i%2 == 1 {
			parts[i] = strings.ReplaceAll(parts[i], "'", "''")
		}
	}
	return strings.Join(parts, "'")
}

// ZeroIDs lists the usual ways to write the zero UUID, which the inbox refuses.
var ZeroIDs = []string{
	"00000000-0000-0000-0000-000000000000", "00000000000000000000000000000000",
	"{00000000-0000-0000-0000-000000000000}", "urn:uuid:00000000-0000-0000-0000-000000000000",
	"AAAAAAAAAAAAAAAAAAAAAA", "AAAAAAAAAAAAAAAAAAAAAA==",
}

package pagetest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A Machine has what differs between a page and a test's machine. The zero value replaces nothing, and has no server.
type Machine struct {
	replacements []func(string) string
	addresses    []string // of the test's servers
}

// Replace changes all matches of a regular expression in the recipes that run from now on.
func (m *Machine) Replace(pattern, with string) {
	old := regexp.MustCompile(pattern)
	m.replacements = append(m.replacements, func(text string) string { return old.ReplaceAllString(text, with) })
}

// Serve replaces the page's servers that match with one of the test's.
func (m *Machine) Serve(pattern, address string) {
	m.Replace(pattern, address)
	m.addresses = append(m.addresses, address)
}

// server matches the servers of a URL, or a host with its port.
var server = regexp.MustCompile(`://(?:[^/@\s]*@)?([^/?#'"\s]+)|\b([a-z\d][\w.-]*:\d{4,5})\b`)

// Local returns a recipe with the replacements. It fails the test if that still names a server of someone else.
func (m *Machine) Local(t *testing.T, text string) string {
	t.Helper()
	for _, replace := range m.replacements {
		text = replace(text)
	}
	const scope = "https://www.googleapis.com/auth/" // only a name
	for _, found := range server.FindAllStringSubmatch(strings.ReplaceAll(text, scope, ""), -1) {
		for address := range strings.SplitSeq(found[1]+found[2], ",") {
			if !slices.Contains(m.addresses, address) {
				t.Fatalf("%s is not a server of the test; replace it in:\n%s", address, text)
			}
		}
	}
	return text
}

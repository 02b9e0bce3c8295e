package manual_test

import (
	"regexp"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
)

// TestScenariosExist checks that scenarios.md names exactly the suite's scenarios.
func TestScenariosExist(t *testing.T) {
	inDocs(t)
	exists := map[string]bool{}
	for _, s := range conformance.Scenarios() {
		exists[s.Name] = true
	}
	named := map[string]bool{}
	for _, m := range regexp.MustCompile("`([A-Z][A-Za-z]+/[A-Z][A-Za-z]+)`").FindAllStringSubmatch(document(t, "reference/scenarios.md"), -1) {
		if named[m[1]] = true; !exists[m[1]] {
			t.Errorf("scenarios.md names %s, which the suite does not have", m[1])
		}
	}
	for name := range exists {
		if !named[name] {
			t.Errorf("the suite has %s: name it in scenarios.md, beside the promise it proves", name)
		}
	}
}

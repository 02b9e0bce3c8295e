//go:build unix

package behavior

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A change is a result that differs from the last release's on purpose. Each test that matches must see the difference.
type change struct {
	test, fact string // regular expressions
	// step quotes the upgrade step in the changelog's top section.
	step string
}

// changes is empty after a release.
var changes []change

func TestChangesHaveUpgradeSteps(t *testing.T) {
	text, err := os.ReadFile("../../../CHANGELOG.md")
	must(t, err)
	top := strings.Split(string(text), "\n## ")[1]
	for _, c := range changes {
		if c.step == "" || !strings.Contains(top, c.step) {
			t.Errorf("the changelog's top section lacks the step %q for %q: add it, or remove the change if it is released", c.step, c.fact)
		}
	}
}

// withoutChanges removes the differences that are listed. Each change of this test must explain one.
func withoutChanges(t *testing.T, names []string) []string {
	t.Helper()
	for _, c := range changes {
		if !regexp.MustCompile(c.test).MatchString(t.Name()) {
			continue
		}
		explains := regexp.MustCompile(c.fact).MatchString
		if !slices.ContainsFunc(names, explains) {
			t.Errorf("the working tree equals the release in %q, but changes_test.go lists a change", c.fact)
		}
		names = slices.DeleteFunc(names, explains)
	}
	return names
}

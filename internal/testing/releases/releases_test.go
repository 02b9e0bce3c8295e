package releases

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestChangelog(t *testing.T) {
	text, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	sections := strings.Split(string(text), "\n## ")[1:]
	// The top section is Unreleased, or the version being tagged, which cannot name its own commit.
	// The others are the last releases. The changelog need not go back to the first.
	all := final()
	if len(sections) < 2 || len(sections) > len(all)+1 {
		t.Fatalf("the changelog has %d sections, want Unreleased and 1 to %d of releases.txt", len(sections), len(all))
	}
	slices.Reverse(all)
	for i, section := range sections[1:] {
		r := all[i]
		want := fmt.Sprintf(`^%s\s+Commit %.7s\w*, \d{4}-\d\d-\d\d, schema %d\.`, regexp.QuoteMeta(r.Version), r.Commit, r.Schema)
		if !regexp.MustCompile(want).MatchString(section) {
			t.Errorf("a section begins with %.50q, want %s", section, want)
		}
	}
}

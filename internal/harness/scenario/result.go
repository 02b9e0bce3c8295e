package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Status is how a scenario ended. The suites export the same values under their own types.
type Status string

// The statuses.
const (
	Passed  Status = "passed"
	Failed  Status = "failed"
	Skipped Status = "skipped"
	// Known is a failure that the suite's user expects.
	Known Status = "known"
	// Inconclusive means that the scenario neither broke nor proved the promise.
	Inconclusive Status = "inconclusive"
)

// Result is the outcome of a scenario.
type Result struct {
	Promise string
	Status  Status
	// Got is what was observed instead of the promise, one finding per line.
	Got string
	// Reason explains any status but Failed.
	Reason string
	// Rerun is the command that runs the scenario again.
	Rerun string
	Notes []string
}

// String is the text of a failed or inconclusive result.
func (r Result) String() string {
	got := r.Got
	if r.Status == Inconclusive {
		got = "no verdict: " + r.Reason
	}
	text := fmt.Sprintf("promise: %s\n    got: %s", r.Promise, strings.ReplaceAll(got, "\n", "\n         "))
	if r.Rerun != "" {
		text += "\n  rerun: " + r.Rerun
	}
	return text
}

// Expect returns the result of the named scenario in the light of known, which maps the names of
// scenarios that should fail to the reasons. If such a scenario passes, it fails, so that stale entries get removed.
func (r Result) Expect(known map[string]string, name string) Result {
	switch issue, is := known[name]; {
	case is && r.Status == Passed:
		r.Status, r.Got = Failed, fmt.Sprintf("it passes, but Known explains its failure by %s: remove the entry", issue)
	case is && r.Status == Failed:
		r.Status, r.Reason = Known, issue
	}
	return r
}

// Report makes r the outcome of a test. An inconclusive result fails it, since it proves nothing.
func (r Result) Report(t *testing.T) {
	t.Helper()
	for _, n := range r.Notes {
		t.Log(n)
	}
	switch r.Status {
	case Skipped:
		t.Skip(r.Reason)
	case Known:
		t.Logf("known (%s): %s", r.Reason, r.Got)
	case Inconclusive:
		t.Errorf("inconclusive, not broken\n%v", r)
	case Failed:
		t.Errorf("\n%v", r)
	case Passed:
		if r.Reason != "" {
			t.Log(r.Reason)
		}
	}
}

// GoTest returns the command that runs the named test again.
func GoTest(name string) string {
	return fmt.Sprintf("go test %s -run '^%s$'", folder(), strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^"))
}

// folder returns the path of the package under test, relative to the module's root.
func folder() string {
	dir, err := os.Getwd()
	if err != nil {
		return "."
	}
	for root := dir; ; root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			rel, _ := filepath.Rel(root, dir) // cannot fail, since dir is within root
			return "./" + filepath.ToSlash(rel)
		}
		if root == filepath.Dir(root) {
			return "."
		}
	}
}

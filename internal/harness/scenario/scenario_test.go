package scenario

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestTrial(t *testing.T) {
	for _, c := range []struct {
		name string
		body func(t *Trial)
		want Status
		got  string // a regular expression for Result.Got
	}{
		{"a note", func(t *Trial) { t.Notef("a") }, Passed, "^$"},
		{"a skip", func(t *Trial) { t.Skip("why"); t.Errorf("a") }, Skipped, "^$"},
		{"a failed step", func(t *Trial) { t.Must(errors.New("no"), "open"); t.Errorf("a") }, Failed, "^open: no$"},
		{"a panic", func(*Trial) { panic("oh") }, Failed, "^panic: oh\n"},
		{"too many findings", func(t *Trial) {
			for i := range 5 {
				t.Errorf("%d", i)
			}
		}, Failed, "^0\n1\n…$"},
		{"an interruption", func(t *Trial) { t.Interrupted = func() bool { return true }; t.Errorf("a") }, Passed, "^$"},
		{"clean-ups that fail", func(t *Trial) {
			t.Cleanup(func() { t.Fatalf("a") })
			t.Cleanup(func() { t.Fatalf("b") })
		}, Failed, "^b\na$"},
	} {
		trial := &Trial{MaxFindings: 2}
		<-trial.Go(func() { c.body(trial) })
		if r := trial.Result(); r.Status != c.want || !regexp.MustCompile(c.got).MatchString(r.Got) {
			t.Errorf("%s: got %s with %q, want %s with %q", c.name, r.Status, r.Got, c.want, c.got)
		}
	}
}

// Each and Test run every selected scenario once. Scenarios that must run alone come last.
func TestSuite(t *testing.T) {
	suite := Suite[string]{
		Scenarios: []string{"A/Alone", "A/One", "B/One", "C/Omitted"}, Name: func(s string) string { return s },
		Parallel: 2, Alone: func(s string) bool { return s == "A/Alone" },
	}.Select(regexp.MustCompile("^[AB]/"))
	var mu sync.Mutex
	var ran []string
	run := func(name string) {
		if name != "A/Alone" {
			time.Sleep(20 * time.Millisecond) // lets A/Alone finish first if it wrongly starts early
		}
		mu.Lock()
		defer mu.Unlock()
		ran = append(ran, name)
	}
	suite.Each(t.Context(), func(_ int, name string) { run(name) })
	suite.Test(t, func(t *testing.T, _ string) { run(strings.TrimPrefix(t.Name(), "TestSuite/")) })
	if want := "^((A/One B/One|B/One A/One) A/Alone ?){2}$"; !regexp.MustCompile(want).MatchString(strings.Join(ran, " ")) {
		t.Errorf("the scenarios ran in the order %q, want %s", ran, want)
	}
}

func TestFailureText(t *testing.T) {
	got := Result{Promise: "it holds", Status: Failed, Got: "a\nb", Rerun: GoTest("Test1.2/Area/What")}.String()
	want := []string{"promise: it holds", "    got: a", "         b", `  rerun: go test ./internal/harness/scenario -run '^Test1\.2$/^Area$/^What$'`}
	if !slices.Equal(strings.Split(got, "\n"), want) {
		t.Errorf("the failure reads %q, want the lines %q", got, want)
	}
}

package long_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/race"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/testing/long"
)

func setLevel(t *testing.T, level string) {
	t.Setenv("OUTBOX_LONG", level)
	t.Setenv("OUTBOX_FULL", "")
	t.Setenv("OUTBOX_TEST_VARIANT", "")
	if level == "full" {
		t.Setenv("OUTBOX_LONG", "")
		t.Setenv("OUTBOX_FULL", "1")
	}
}

// A recorder notes a skip and goes on.
type recorder struct {
	testing.TB
	skipped bool
}

func (r *recorder) Skip(...any) { r.skipped = true }

func TestMarks(t *testing.T) {
	for _, c := range []struct {
		name  string
		mark  func(testing.TB, string)
		skips map[string]bool // by level
	}{
		{"Slow", long.Slow, map[string]bool{"": true}},
		{"Nightly", long.Nightly, map[string]bool{"": true, "gate": true}},
		{"NightlyOnce", long.NightlyOnce, map[string]bool{"": true, "gate": true}},
		{"Release", long.Release, map[string]bool{"": true, "gate": true, "1": true}},
		{"NightlyUnderRace", long.NightlyUnderRace, map[string]bool{"": race.Enabled, "gate": race.Enabled}},
	} {
		for _, level := range []string{"", "gate", "1", "full"} {
			setLevel(t, level)
			r := &recorder{TB: t}
			c.mark(r, "is an example")
			if r.skipped != c.skips[level] {
				t.Errorf("%s at level %q: skipped is %t, want %t", c.name, level, r.skipped, c.skips[level])
			}
		}
	}
}

func TestVariant(t *testing.T) {
	for level, want := range map[string]bool{"1": true, "full": false} {
		setLevel(t, level)
		t.Setenv("OUTBOX_TEST_VARIANT", "1")
		r := &recorder{TB: t}
		long.NightlyOnce(r, "is an example")
		if r.skipped != want {
			t.Errorf("at level %q: skipped is %t, want %t", level, r.skipped, want)
		}
	}
}

var suite = scenario.Suite[string]{
	Scenarios: []string{"Order/Cut", "Order/CutTwice", "Outage/Restart", "Outages/Many"},
	Name:      func(name string) string { return name },
}

func TestNightlyScenarios(t *testing.T) {
	for level, want := range map[string][]string{"gate": {"Order/CutTwice", "Outages/Many"}, "1": suite.Scenarios} {
		setLevel(t, level)
		long.NightlyScenarios(t, "is an example", "Order/Cut", "Outage")
		var ran []string
		suite.Test(t, func(_ *testing.T, name string) { ran = append(ran, name) })
		if !slices.Equal(ran, want) {
			t.Errorf("OUTBOX_LONG=%s ran %q, want %q", level, ran, want)
		}
	}
}

func TestUnknownScenarioFails(t *testing.T) {
	if os.Getenv("OUTBOX_TEST_CHILD") != "" {
		long.NightlyScenarios(t, "is an example", "Order/Cu")
		suite.Test(t, func(*testing.T, string) {})
		return
	}
	t.Setenv("OUTBOX_TEST_CHILD", "1")
	out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+t.Name()).CombinedOutput()
	if err == nil || !strings.Contains(string(out), `"Order/Cu"`) {
		t.Errorf("the test ended with %v, want a failure that quotes the name:\n%s", err, out)
	}
}

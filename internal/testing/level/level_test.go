package level_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/race"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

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
		skips map[string]bool // by OUTBOX_LONG
	}{
		{"Gate", level.Gate, map[string]bool{"": true}},
		{"Long", level.Long, map[string]bool{"": true, "gate": true}},
		{"Large", func(tb testing.TB, _ string) { tb.Helper(); level.Large(tb) }, map[string]bool{"": race.Enabled, "gate": race.Enabled, "1": race.Enabled}},
		{"Server", level.Server, map[string]bool{"": true, "gate": true}},
	} {
		for _, long := range []string{"", "gate", "1"} {
			for _, full := range []string{"", "1"} {
				t.Setenv("OUTBOX_LONG", long)
				t.Setenv("OUTBOX_FULL", full)
				r := new(recorder)
				t.Run(c.name, func(t *testing.T) {
					r.TB = t
					c.mark(r, "is an example")
				})
				if r.skipped != c.skips[long] {
					t.Errorf("%s with OUTBOX_LONG=%s OUTBOX_FULL=%s: skipped is %t, want %t", c.name, long, full, r.skipped, c.skips[long])
				}
			}
		}
	}
}

func TestServerInTheGate(t *testing.T) {
	t.Setenv("OUTBOX_LONG", "gate")
	var served []string
	use := func(t *testing.T) {
		level.Server(t, "an example")
		served = append(served, strings.TrimPrefix(t.Name(), "TestServerInTheGate/"))
	}
	t.Run("asks", func(t *testing.T) {
		level.Gate(t, "is an example")
		use(t)
		t.Run("child/grandchild", use)
	})
	t.Run("asks not", use)
	if want := []string{"asks", "asks/child/grandchild"}; !slices.Equal(served, want) {
		t.Errorf("%q got a server, want %q", served, want)
	}
}

var suite = scenario.Suite[string]{
	Scenarios: []string{"Order/Cut", "Order/CutTwice", "Outage/Restart", "Outages/Many"},
	Name:      func(name string) string { return name },
}

func TestLongScenarios(t *testing.T) {
	for long, want := range map[string][]string{"gate": {"Order/CutTwice", "Outages/Many"}, "1": suite.Scenarios} {
		t.Setenv("OUTBOX_LONG", long)
		level.LongScenarios(t, "is an example", "Order/Cut", "Outage")
		var ran []string
		suite.Test(t, func(_ *testing.T, name string) { ran = append(ran, name) })
		if !slices.Equal(ran, want) {
			t.Errorf("OUTBOX_LONG=%s ran %q, want %q", long, ran, want)
		}
	}
}

func TestUnknownScenarioFails(t *testing.T) {
	if os.Getenv("OUTBOX_TEST_CHILD") != "" {
		level.LongScenarios(t, "is an example", "Order/Cu")
		suite.Test(t, func(*testing.T, string) {})
		return
	}
	t.Setenv("OUTBOX_TEST_CHILD", "1")
	out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+t.Name()).CombinedOutput()
	if err == nil || !strings.Contains(string(out), `"Order/Cu"`) {
		t.Errorf("the test ended with %v, want a failure that quotes the name:\n%s", err, out)
	}
}

package conformance

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

// Run runs every scenario as a subtest Area/WhatHolds of t, a few at a time. Scenarios
// that stop the server run alone. Loads are small unless OUTBOX_FULL=1 is set, and
// smaller still with -short, which also shortens the soak. An [Inconclusive] scenario fails
// its test, since it proves nothing, and says that no promise was broken. A scenario
// whose routines the server refuses to create is skipped, unless OUTBOX_REQUIRE lists routines.
//
// Run fails at once if relays would refuse the server. It ends by logging each [Verdict] and the conclusion, and fails if the target
// could run none of the selected scenarios.
func Run(t *testing.T, target Target) {
	t.Helper()
	target, err := target.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	target.Short = target.Short || testing.Short() || os.Getenv("OUTBOX_FULL") == ""
	if testing.Short() {
		target.small, target.Soak = true, cmp.Or(target.Soak, ShortSoak/4)
	}
	name, warnings, err := prepare(t.Context(), &target, Scenarios())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s, seed %d", name, target.Seed)
	t.Log("durability:", strings.Join(durability(t.Context(), &target), ", "))
	for _, warning := range warnings {
		t.Log("warning:", warning)
	}

	var mu sync.Mutex
	var results []Result
	suite(&target).Test(t, func(t *testing.T, s Scenario) {
		res := run(t.Context(), &target, &s)
		mu.Lock()
		results = append(results, res)
		mu.Unlock()
		res.Rerun = fmt.Sprintf("OUTBOX_SEED=%d %s", target.Seed, scenario.GoTest(t.Name()))
		if res.hasGap() && len(res.Remedies) == 0 {
			t.Errorf("the suite has a bug: it names no remedy for %q", res.Reason)
		}
		if res.Lacks == Routines && target.meets(s.Needs...) { // the engine has routines, and the server refused them
			if slices.Contains(strings.Fields(strings.ReplaceAll(os.Getenv("OUTBOX_REQUIRE"), ",", " ")), "routines") {
				t.Fatal(res.Reason)
			}
		}
		res.Reason = res.advice()
		res.shared().Report(t)
	})
	if len(results) == 0 {
		return // the flags of go test selected no scenario
	}
	report := Report{Results: results, Warnings: warnings, Short: target.Short}
	report.Verdicts = verdicts(target.withInapplicable(results), "leave out -run and -skip")
	for _, v := range report.Verdicts {
		t.Log(v)
	}
	if !slices.ContainsFunc(results, func(r Result) bool { return r.Status != Skipped }) {
		t.Error("nothing was tried, because every selected scenario was skipped: -v shows why")
		return
	}
	t.Log(report.Conclusion())
}

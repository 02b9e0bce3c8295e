package conformance

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

// commandTarget returns a target as the command makes it. A server is a file's engine that claims a server's capabilities.
func commandTarget(t *testing.T, capabilities *dialect.Capabilities) Target {
	t.Helper()
	target := Target{Dialect: fileTarget(t, "").Dialect, Source: "a DSN"}
	if capabilities != nil {
		target.Dialect, target.Network = declaring{target.Dialect, *capabilities}, &Network{}
	}
	return target
}

var demotable = &dialect.Capabilities{Skew: true, Restrict: true}

// passing returns the result of a scenario that has passed with the omissions.
func passing(all ...omission) Result {
	res := Result{Status: Passed}
	res.explain(all)
	return res
}

// cleanRun returns the report of a whole run, in which each scenario that can begin has passed, unless instead has its result.
func cleanRun(target Target, instead map[string]Result) Report {
	r := Report{Chosen: len(Scenarios())}
	for _, s := range Scenarios() {
		res, skips := target.skips(&s)
		switch other, ok := instead[s.Name]; {
		case ok:
			res = other
		case skips && res.Lacks != Pausing: // so that all systems agree
		case s.Soak:
			res = passing(target.unmet(Networked, Restart, Crash)...)
		default:
			res = passing()
		}
		res.Name = s.Name
		r.Results = append(r.Results, res)
	}
	r.Verdicts = verdicts(r.Results)
	return r
}

// verdictOn returns the outcome and reason of the guarantee whose title has the text.
func verdictOn(r Summary, text string) string {
	v := r.Verdicts[slices.IndexFunc(r.Verdicts, func(v Verdict) bool { return strings.Contains(v.Guarantee, text) })]
	return v.Outcome + ": " + v.Reason
}

func TestCommandApproves(t *testing.T) {
	const (
		approval = "Everything that this command may try on this server held: you can approve this database.\n"
		faults   = "This command never tries a demotion to read-only, a restart, a crash, a restore or a change of time zone."
		move     = " To test a move too, add --move-to DSN."
	)
	moving := commandTarget(t, demotable)
	moving.MoveTo = &Target{}
	for name, c := range map[string]struct {
		target          Target
		elsewhere, want string
	}{
		"a server with a suite": {commandTarget(t, demotable), "Try them there.", faults + " Try them there." + move},
		"a server without one":  {commandTarget(t, demotable), "", faults + move},
		"a move":                {moving, "", faults},
		"a file":                {commandTarget(t, nil), "Try it there.", "This command never tries a restore. Try it there." + move},
		"a fault that no run can cause": {
			commandTarget(t, &dialect.Capabilities{Skew: true}), "Try them there.",
			"This command never tries a restart, a crash, a restore or a change of time zone. Try them there." +
				" On this kind of server, the suite cannot test a failover." + move,
		},
	} {
		if got := Summarize(c.target, cleanRun(c.target, nil), c.elsewhere).Conclusion; got != approval+c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, approval+c.want)
		}
	}
}

// A verdict has the outcome of the report. It names each fault that was not tried, and asks for no Go code.
func TestCommandCallsNothingUntriedHeld(t *testing.T) {
	target := commandTarget(t, demotable)
	report := cleanRun(target, nil)
	r := Summarize(target, report, "")
	for i, v := range report.Verdicts {
		if r.Verdicts[i].Outcome != v.Outcome || !strings.Contains(r.Markdown, "| "+v.Guarantee+" | **"+v.Outcome+"** |") {
			t.Errorf("the summary has %q and\n%s\nwant the outcome of %q", r.Verdicts[i], r.Markdown, v)
		}
	}
	for title, want := range map[string]string{
		"At least once": ". Beyond this command: a demotion to read-only, a restart, a crash, a restore",
		"Stable":        "held in part: passed 4 of 5. Beyond this command: a change of time zone",
		"all faults":    "held in part: passed 1 of 1. Beyond this command: a restart, a crash",
		"a move":        "not tried: to test a move, add --move-to DSN",
	} {
		if got := verdictOn(r, title); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want it to end with %q", title, got, want)
		}
	}
}

func TestCommandWithholdsApproval(t *testing.T) {
	const soak, move, inbox = "Soak/EverythingAtOnce", "Move/CarriesEverything", "Inbox/EffectOnce"
	server := commandTarget(t, demotable)
	uncut, moving := server, server
	uncut.Network, moving.MoveTo = nil, &Target{}
	with := func(name string, res Result) Report { return cleanRun(server, map[string]Result{name: res}) }
	untidy := passing(server.unmet(Crash)...)
	untidy.Remedies = append(untidy.Remedies, "drop the tables")
	subset, early := cleanRun(server, nil), cleanRun(server, nil)
	subset.Results, subset.Chosen, early.Results = subset.Results[:1], 1, early.Results[:1]
	for name, c := range map[string]struct {
		report Report
		want   string
	}{
		"a missing right":       {with(inbox, skipped(omission{why: "refused", lacks: Routines, remedy: "grant it"})), `the gaps in "7. Duplicates only by fault".`},
		"too few connections":   {with(inbox, passing(gap("a small pool", "allow more"))), `the gaps in "7. Duplicates only by fault".`},
		"no proxy":              {cleanRun(uncut, nil), `the gaps in "2. At least once"`},
		"a gap beside a crash":  {with(soak, passing(append(server.unmet(Crash), gap("no pauses", "use Unix"))...)), `the gaps in "Under all faults at once".`},
		"tables beside a crash": {with(soak, untidy), `the gaps in "Under all faults at once".`},
		"an inconclusive one":   {with(inbox, Result{Status: Inconclusive}), "gave no verdict"},
		"a failure":             {with(inbox, Result{Status: Failed}), "Do not approve this database: it broke"},
		"a subset":              {subset, "chose only 1 of"},
		"an early end":          {early, "the run ended after 1 of"},
		"a skipped move":        {cleanRun(moving, map[string]Result{move: skipped(gap("refused", "grant it"))}), `the gaps in "Across a move".`},
		"a failed move":         {cleanRun(moving, map[string]Result{move: {Status: Failed}}), `it broke "Across a move".`},
	} {
		shown := Summarize(server, c.report, "")
		got := shown.Conclusion
		if !strings.Contains(got, c.want) || strings.Contains(got, "you can approve") {
			t.Errorf("%s: got %q, want no approval and %q", name, got, c.want)
		}
		if complete := strings.Contains(c.want, "the gaps"); strings.Contains(got, "\nThis command never") != complete {
			t.Errorf("%s: got %q, want a second line: %t", name, got, complete)
		}
		for _, v := range shown.Verdicts {
			if strings.Contains(v.Reason, "set Target.Kill") {
				t.Errorf("%s: got %q, want no remedy that takes Go", name, v)
			}
		}
	}
}

// Go callers and the JSON count every omission that applies as a gap.
func TestSummarizeLeavesTheReport(t *testing.T) {
	target := commandTarget(t, demotable)
	r := cleanRun(target, nil)
	texts := func() string {
		var b strings.Builder
		if err := r.WriteMarkdown(&b); err != nil {
			t.Fatal(err)
		}
		if err := json.NewEncoder(&b).Encode(r); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	before := texts()
	Summarize(target, r, "elsewhere")
	if after := texts(); after != before || strings.Contains(after, "this command") {
		t.Errorf("got\n%s\nwant it unchanged, and without the command:\n%s", after, before)
	}
	const want = `the gaps in "2. At least once", "4. Stable", "Across a move", "Under all faults at once".`
	if got := r.Conclusion(); !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want it to end with %q", got, want)
	}
}

// Programs compare reports with go-cmp, which refuses unexported fields, and read them back from JSON.
func TestReportHidesNothing(t *testing.T) {
	for _, typ := range []reflect.Type{reflect.TypeFor[Report](), reflect.TypeFor[Result](), reflect.TypeFor[Verdict]()} {
		for field := range typ.Fields() {
			if !field.IsExported() {
				t.Errorf("%v has the unexported field %s", typ, field.Name)
			}
		}
	}
}

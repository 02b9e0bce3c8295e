package conformance

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

// Status is how a scenario ended.
type Status string

// These are the ways in which a scenario can end.
const (
	Passed  Status = "passed"
	Failed  Status = "failed"
	Skipped Status = "skipped"
	// Known is a failure that Target.Known expects.
	Known Status = "known"
	// Inconclusive marks a scenario that ran out of time, or was stopped by a busy or unreachable
	// server. It neither breaks nor proves its promise. Nor does one that fails after it has stopped a server
	// whose commits are not durable.
	Inconclusive Status = "inconclusive"
)

// Result is how one scenario ended.
type Result struct {
	Name    string `json:"name"`
	Promise string `json:"promise"`
	Status  Status `json:"status"`
	// Reason says why the scenario was skipped or inconclusive, or which issue explains a known failure.
	// For a scenario that passed, it names any part that could not be tested.
	Reason string `json:"reason,omitempty"`
	// NotApplicable reports whether all that was skipped or left out cannot apply to the engine. It then weakens no verdict.
	NotApplicable bool `json:"not_applicable,omitempty"`
	// Remedies say how to test what applies, but was skipped, left out or inconclusive.
	Remedies []string `json:"remedies,omitempty"`
	// TimedOut reports whether an inconclusive scenario reached Target.Timeout.
	TimedOut bool `json:"timed_out,omitempty"`
	// Lacks is the need that the target did not meet, if that is why the scenario was skipped.
	Lacks Need `json:"lacks,omitempty"`
	// Got is what was observed instead of the promise.
	Got string `json:"got,omitempty"`
	// Rerun is the command that runs the scenario again with the same seed.
	Rerun string `json:"rerun,omitempty"`
	// Notes are measurements and counts worth reading.
	Notes []string `json:"notes,omitempty"`
	// Took is the scenario's duration. In JSON it is in nanoseconds.
	Took time.Duration `json:"took"`
}

// String is the text of a failed or inconclusive result.
func (r Result) String() string { return r.shared().String() }

// shared converts r to the form that all suites report.
func (r Result) shared() scenario.Result {
	return scenario.Result{Promise: r.Promise, Status: scenario.Status(r.Status), Got: r.Got, Reason: r.Reason, Rerun: r.Rerun, Notes: r.Notes}
}

// Report is the outcome of a [Check].
type Report struct {
	// Verdicts has one entry for each guarantee, and then one each for routines, moves and the soak.
	Verdicts []Verdict `json:"verdicts"`
	// Engine is the dialect's name, and Server is the name and version that the server reports.
	Engine string `json:"engine"`
	Server string `json:"server"`
	// Warnings are the engine's findings about the server's settings, each with its remedy.
	Warnings []string `json:"warnings,omitempty"`
	// Durability lists the server's settings that decide whether a commit survives a crash, as NAME=VALUE.
	// The value is "unknown" if the user may not read it.
	Durability []string `json:"durability,omitempty"`
	// MovesTo names the server of Target.MoveTo, if a Move scenario was selected and that server answered.
	MovesTo string `json:"moves_to,omitempty"`
	// Program describes what ran the check: this module's version, the Go version and the system.
	Program string    `json:"program"`
	Began   time.Time `json:"began"`
	Seed    uint64    `json:"seed"`
	// Short reports whether the check used small loads.
	Short bool `json:"short"`
	// Chosen is the number of selected scenarios. A check that ended early has fewer
	// results.
	Chosen int `json:"chosen"`
	// Results are in the order of [Scenarios].
	Results []Result      `json:"results"`
	Took    time.Duration `json:"took"`
}

// Failed returns the results of the scenarios that failed. Even if there are none, some results may
// be [Inconclusive], or all may be [Skipped]; see Report.Verdicts.
func (r Report) Failed() []Result {
	var failed []Result
	for _, res := range r.Results {
		if res.Status == Failed {
			failed = append(failed, res)
		}
	}
	return failed
}

// Options choose what [Check] runs. The zero value runs everything.
type Options struct {
	// Match selects scenarios by name. Default: all.
	Match *regexp.Regexp
	// Parallel is how many scenarios run at a time. Default: 4.
	Parallel int
	// Rerun returns the command that runs one scenario again.
	Rerun func(scenario string, seed uint64) string
	// OnWarning receives each of Report.Warnings, before any scenario begins.
	OnWarning func(warning string)
	// OnStart receives the name of each scenario as it begins. It may be called concurrently.
	OnStart func(scenario string)
	// OnResult receives each result, one call at a time.
	OnResult func(Result)
	// OnProgress receives a long scenario's progress as text. It may be called
	// concurrently.
	OnProgress func(scenario, how string)
}

const defaultParallel = 4

// Check runs the scenarios against target. An error means that the check could not run, as on a server
// that relays refuse. For the outcome, see Report.Verdicts and [Report.Failed]. If ctx ends, Check returns an error and
// the results of the finished scenarios.
func Check(ctx context.Context, target Target, opts Options) (Report, error) {
	target, err := target.withDefaults()
	if err != nil {
		return Report{}, err
	}
	target.progress = opts.OnProgress
	began := time.Now()
	report := Report{
		Engine: target.Dialect.Name(), Program: program(), Began: began.UTC().Truncate(time.Second),
		Seed: target.Seed, Short: target.Short,
	}
	chosen := suite(&target).Select(opts.Match)
	if opts.Parallel > 0 {
		chosen.Parallel = opts.Parallel
	}
	if len(chosen.Scenarios) == 0 {
		return report, fmt.Errorf("conformance: no scenario matches %q", opts.Match)
	}
	report.Server, report.Warnings, err = prepare(ctx, &target, chosen.Scenarios)
	if err != nil {
		return report, fmt.Errorf("conformance: %w", err)
	}
	report.Chosen, report.MovesTo = len(chosen.Scenarios), movesTo(ctx, target, chosen.Scenarios)
	report.Durability = durability(ctx, &target)
	if opts.OnWarning != nil {
		for _, warning := range report.Warnings {
			opts.OnWarning(warning)
		}
	}

	results := make([]Result, report.Chosen)
	var mu sync.Mutex
	chosen.Each(ctx, func(i int, s Scenario) {
		if opts.OnStart != nil {
			opts.OnStart(s.Name)
		}
		res := run(ctx, &target, &s)
		if ctx.Err() != nil {
			return // an interrupted scenario proves nothing
		}
		if (res.Status == Failed || res.Status == Inconclusive) && opts.Rerun != nil {
			res.Rerun = opts.Rerun(res.Name, target.Seed)
		}
		mu.Lock()
		defer mu.Unlock()
		results[i] = res
		if opts.OnResult != nil {
			opts.OnResult(res)
		}
	})
	for _, r := range results {
		if r.Name != "" {
			report.Results = append(report.Results, r)
		}
	}
	report.Verdicts = verdicts(target.withInapplicable(report.Results), report.toRunAll()...)
	report.Took = time.Since(began)
	if ctx.Err() != nil {
		return report, fmt.Errorf("conformance: ended early: %w", context.Cause(ctx))
	}
	return report, nil
}

// toRunAll returns the remedies for the scenarios that have no result.
func (r Report) toRunAll() (remedies []string) {
	if r.Chosen < len(Scenarios()) {
		remedies = append(remedies, toChooseAll)
	}
	if len(r.Results) < r.Chosen {
		remedies = append(remedies, "let the run finish")
	}
	return remedies
}

// skips reports whether s cannot begin on the target, and returns its result if so.
func (t *Target) skips(s *Scenario) (Result, bool) {
	var all []omission
	if why := t.Skip[s.Name]; why != "" {
		all = append(all, gap(why, "remove the entry from Target.Skip"))
	}
	all = append(all, t.unmet(s.Needs...)...)
	if len(all) == 0 {
		return Result{}, false
	}
	res := skipped(all...)
	res.Name, res.Promise = s.Name, s.Promise
	return res, true
}

// run runs one scenario on the target.
func run(ctx context.Context, target *Target, s *Scenario) Result {
	if res, ok := target.skips(s); ok {
		return res
	}
	began := time.Now()
	res := try(ctx, target, s)
	res.Name, res.Promise, res.Took = s.Name, s.Promise, time.Since(began)
	if issue, ok := target.Known[s.Name]; ok && (res.Status == Passed || res.Status == Failed) {
		res.Reason = issue
		if res.Status == Passed {
			res.Status, res.Got = Failed, "it holds, though it is known not to: remove it from Target.Known"
		} else {
			res.Status = Known
		}
	}
	return res
}

// Package bench compares the outbox with hand-written SQL on the same server.
//
// Deprecated: Run `outbox bench` instead; see docs/reference/performance.md. These names remain so that
// existing programs still compile.
package bench

import (
	"context"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/bench"
	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
)

// These types describe the input of a run.
//
// Deprecated: Run `outbox bench` instead. ¶
//
//nolint:revive // one comment covers all aliases
type (
	Baseline = baseline.Baseline
	Goal     = baseline.Goal
	Measure  = bench.Measure
	Options  = bench.Options
	Process  = bench.Process
	Scale    = bench.Scale
	Setting  = baseline.Setting
	Target   = bench.Target
)

// These types describe the results of a run.
//
// Deprecated: Read the output of `outbox bench --json` instead. ¶
//
//nolint:revive // one comment covers all aliases
type (
	Chart   = bench.Chart
	Failure = bench.Failure
	Figure  = bench.Figure
	Machine = bench.Machine
	Point   = bench.Point
	Report  = bench.Report
	Row     = bench.Row
	Series  = bench.Series
	Value   = bench.Value
)

// PollMax is the longest pause between the polls of a [Process].
const PollMax = bench.PollMax

// ErrNotDurable is the error of a run on a server whose commits do not survive a crash.
var ErrNotDurable = bench.ErrNotDurable

// Run measures the target. It creates randomly named tables and drops them afterwards.
func Run(ctx context.Context, target Target, opts Options) (Report, error) {
	return bench.Run(ctx, target, opts)
}

// Benchmark runs the main measures and their baselines as Go benchmarks.
func Benchmark(b *testing.B, target Target, scale Scale) {
	b.Helper()
	bench.Benchmark(b, target, scale)
}

// Measures returns all measures, in the order in which they run.
func Measures() []Measure { return bench.Measures() }

// Scales returns all scales.
func Scales() []Scale { return bench.Scales() }

// ScaleNamed returns the scale of that name.
func ScaleNamed(name string) (Scale, error) { return bench.ScaleNamed(name) }

// Splice puts a section into a document, between the markers of that name.
func Splice(document, name, section string) (string, error) {
	return bench.Splice(document, name, section)
}

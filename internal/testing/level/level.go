// Package level decides which runs include a test. A slow test says so itself, with its reason:
//
//	mark      go test  .ci/run  .ci/long  by hand
//	none      runs     runs     runs
//	[Gate]             runs     runs      OUTBOX_LONG=gate
//	[Long]                      runs      OUTBOX_LONG=1
//	[Server]                    runs      OUTBOX_LONG=1
//
// Every helper that provides a server calls [Server]. So a test that needs one joins the gate only if it calls [Gate] first.
//
// OUTBOX_FULL=1 makes loads larger: see [Size]. It adds no test.
package level

import (
	"os"
	"path"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/race"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

// IsLong reports whether all tests run.
func IsLong() bool { return os.Getenv("OUTBOX_LONG") == "1" }

// inGate holds the names of the running tests that have called [Gate].
var inGate sync.Map

// Gate keeps a test out of an everyday run. In the gate, the test and its subtests may use servers.
func Gate(tb testing.TB, why string) {
	tb.Helper()
	if Everyday() {
		tb.Skip("a test of the gate: " + why + "; set OUTBOX_LONG=gate to run it")
	}
	inGate.Store(tb.Name(), true)
	tb.Cleanup(func() { inGate.Delete(tb.Name()) })
}

// Everyday reports whether only the tests without a mark run.
func Everyday() bool { return !IsLong() && os.Getenv("OUTBOX_LONG") != "gate" }

// Long keeps a test out of an everyday run and out of the gate.
func Long(tb testing.TB, why string) {
	tb.Helper()
	if !IsLong() {
		tb.Skip("a test of the long run: " + why + "; set OUTBOX_LONG=1 to run it")
	}
}

// LongUnless is [Long] for the cases of a table that are not its usual ones.
func LongUnless(tb testing.TB, usual bool) {
	tb.Helper()
	if !usual {
		Long(tb, "varies a case that every run has")
	}
}

// Large keeps a test from the race detector. The detector makes a large load many times slower, and the package's
// small tests run the same code.
func Large(tb testing.TB) {
	tb.Helper()
	if race.Enabled {
		tb.Skip("too large for the race detector")
	}
}

// Server is [Long] for a test that needs the named server, unless the test or one of its parents has called [Gate].
// It skips no benchmark.
func Server(tb testing.TB, server string) {
	tb.Helper()
	if _, ok := tb.(*testing.B); ok {
		return
	}
	for name := tb.Name(); name != "."; name = path.Dir(name) {
		if _, ok := inGate.Load(name); ok {
			return
		}
	}
	Long(tb, "needs "+server)
}

// LongScenarios is [Long] for scenarios of conformance, publishtest or sourcetest. Call it before
// the suite's Run, with the same t. Each name is Area/WhatHolds or a whole Area. An unknown name fails the test.
func LongScenarios(t *testing.T, why string, names ...string) {
	t.Helper()
	scenario.Before(t, names, func(t *testing.T) { Long(t, why) })
}

// Load returns the size of a load: long in the long run, and usual in the others.
func Load(long, usual int) int {
	if IsLong() {
		return long
	}
	return usual
}

// Size returns the size of a load: full with OUTBOX_FULL=1, and usual otherwise.
func Size(full, usual int) int {
	if Full() {
		return full
	}
	return usual
}

// Full reports whether loads have their full size.
func Full() bool { return os.Getenv("OUTBOX_FULL") == "1" }

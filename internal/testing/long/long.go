// Package long decides which tests run. A slow test says so itself, with its reason, and
// OUTBOX_LONG chooses a level:
//
//	unset  everyday tests: those without a mark
//	gate   also those marked [Slow], as in .ci/run
//	1      also those marked [Nightly], as in .ci/long
//
// OUTBOX_FULL=1 is for a release. It runs all tests, in every combination and at full size.
//
// The package also skips tests that lack a server or a program.
package long

import (
	"os"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/race"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

// Full reports whether tests run in every combination and at full size. No mark may skip a test then.
func Full() bool {
	return os.Getenv("OUTBOX_FULL") == "1"
}

// nightly reports whether the tests marked [Nightly] run.
func nightly() bool {
	return Full() || os.Getenv("OUTBOX_LONG") == "1"
}

// Enabled reports whether the tests marked [Slow] run.
func Enabled() bool {
	return nightly() || os.Getenv("OUTBOX_LONG") == "gate"
}

const remedy = "; set OUTBOX_LONG=1 to run it"

// Slow keeps a test out of an everyday run. The gate runs it if a step names its package.
func Slow(tb testing.TB, why string) {
	tb.Helper()
	if !Enabled() {
		tb.Skip("slow test: " + why + remedy)
	}
}

// Nightly keeps a test out of an everyday run and out of the gate.
func Nightly(tb testing.TB, why string) {
	tb.Helper()
	if !nightly() {
		tb.Skip("nightly test: " + why + remedy)
	}
}

// Release skips a test unless OUTBOX_FULL=1 is set. Use it only for a test that repeats another one,
// in a further combination or at a larger size.
func Release(tb testing.TB, why string) {
	tb.Helper()
	if !Full() {
		tb.Skip("release test: " + why + "; set OUTBOX_FULL=1 to run it")
	}
}

// Variant reports whether OUTBOX_TEST_VARIANT=1 is set, and OUTBOX_FULL=1 is not. The servers are then
// further versions of an engine, which repeat only the tests that a version can affect.
func Variant() bool {
	return os.Getenv("OUTBOX_TEST_VARIANT") == "1" && !Full()
}

// NightlyOnce is [Nightly] for a test that needs only one version of an engine: see [Variant].
func NightlyOnce(tb testing.TB, why string) {
	tb.Helper()
	Nightly(tb, why)
	if Variant() {
		Release(tb, why+", and runs on another version")
	}
}

// NightlyUnderRace is [Nightly] under the race detector, and does nothing without it.
func NightlyUnderRace(tb testing.TB, why string) {
	tb.Helper()
	if race.Enabled {
		Nightly(tb, why+", which is slow under the race detector")
	}
}

// NightlyScenarios is [Nightly] for scenarios of conformance, publishtest or sourcetest. Call it before
// the suite's Run, with the same t. Each name is Area/WhatHolds or a whole Area. An unknown name fails the test.
func NightlyScenarios(t *testing.T, why string, names ...string) {
	t.Helper()
	scenario.Before(t, names, func(t *testing.T) { Nightly(t, why) })
}

// ReleaseScenarios is [Release] for scenarios of a suite. Use it like [NightlyScenarios].
func ReleaseScenarios(t *testing.T, why string, names ...string) {
	t.Helper()
	scenario.Before(t, names, func(t *testing.T) { Release(t, why) })
}

// Size returns full with OUTBOX_FULL=1, and usual otherwise.
func Size(full, usual int) int {
	if Full() {
		return full
	}
	return usual
}

// Package conformance proves the outbox's promises on an engine and a server.
//
// [Run] runs the scenarios as subtests, for an engine's own tests. [Check] runs them
// without package testing, so users can verify their own server. A [Target] says how to
// reach the server and which faults it allows. Each scenario creates and drops its own
// randomly named tables and routines, and touches nothing else.
//
// A scenario is skipped only when the target does not offer what it needs (see [Need]). A
// failure names the promise, what was observed instead, and the command that runs it again
// with the same seed.
//
// # Slow or broken
//
// No verdict depends on the clock. Scenarios compare counts and the order of events; times appear only in
// notes. A wait fails only if the scenario makes no progress for Target.Patience, and still makes none while
// the server commits ten writes to another table. A scenario that reaches Target.Timeout is [Inconclusive].
//
// # Names
//
// A scenario's name is Area/WhatHolds. Names are stable and never reused.
//
// # The history
//
// The suite records every message written and every publish accepted, and compares them
// at the end. A message is:
//
//   - lost if it was committed but never published;
//   - unexpected if it was published but never committed, or after it was canceled or had expired;
//   - duplicated if it was published more often than faults explain: it may repeat only
//     if its relay died, lost its lease or got an error before settling;
//   - recovered if it was delivered after a commit with an unknown outcome, which is
//     allowed.
package conformance

// Where to change what:
//
//	scenario.go                  the list of scenarios; add a new one here
//	promise_*.go                 the scenarios, by promise and area
//	run.go, check.go, target.go  Run, Check and the server under test
//	trial.go                     one run of a scenario, with its helpers in the other files
//	broker*.go, child*.go        the fake broker, and relays in their own processes
//	history.go, verify.go        what was written and published, and the comparison
//	guarantee.go                 which scenarios prove which guarantee
//	omission.go                  whether what was left out weakens a verdict
//	summary.go                   what is no gap for a user of the command
//	drill*.go, model*.go         random repairs, and what the suite expects of each
//	watch.go                     whether a scenario is slow or broken
//	internal/harness/delivery/   what counts as lost, repeated or out of order

// Package publishtest tests publishers. Its scenarios check what a relay relies on when Publish
// reports a message as accepted or as failed.
//
// A publisher's test calls [Run] with a [Target], whose functions create publishers, read back
// what arrived, and inject faults:
//
//	func TestPublisher(t *testing.T) {
//		publishtest.Run(t, publishtest.Target{
//			New:     newPublisher,
//			Topic:   makeTopic,
//			Consume: readBack,
//			Kill:    kill, Start: start,
//			…
//		})
//	}
//
// A new publisher needs a broker in its own process or container, so that Kill can use kill -9.
// Topic must create a fresh destination. Consume must read it from the beginning and convert
// each message to a [Received]. Give Consume its own connection, since it is called while the
// publisher's are cut. The remaining fields describe the broker.
//
// A scenario is skipped only if the target lacks a hook, the broker does not claim the feature,
// or the publisher lacks the optional interface or keeps no connection. The skip message says which.
//
// Scenarios run sequentially, because most stop the broker. Each has its own topics. Their
// names are stable.
//
// A slow machine does not fail a scenario. A failed scenario runs again, up to three times in all,
// if a call returned late or failed after the test process had stalled.
//
// No scenario simulates a power failure, which loses what a broker has not yet synced. A
// publisher's documentation should state what its broker promises in that case.
package publishtest

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/relay"
)

// Target describes the publisher and broker under test. New, Topic and Consume are required.
type Target struct {
	// New returns a publisher for the broker. The suite closes it if it is an io.Closer.
	New func(ctx context.Context) (relay.Publisher, error)
	// Topic creates a fresh, empty destination and returns its topic.
	Topic func(ctx context.Context) (string, error)
	// Consume returns all messages that have arrived at a topic, without removing them. Each
	// key's messages must be in delivery order. It is also called after faults, and is retried
	// on errors for up to Patience.
	Consume func(ctx context.Context, topic string) ([]Received, error)

	// Kill ends the broker as kill -9 does. Start restarts it with its data on disk. Both
	// return only when done. Optional.
	Kill, Start func(ctx context.Context) error
	// Pause freezes the broker with its connections open, and Resume continues it. Both return
	// only when done; sending a signal is not enough. If they are nil, the suite silences
	// Network instead.
	Pause, Resume func(ctx context.Context) error
	// Network says how to reach the broker through a proxy. It is nil for a broker without a
	// network.
	Network *Network

	// Full makes a destination that takes fewer than 100 messages and then refuses more.
	// relieve lifts the limit and keeps what has arrived. Optional.
	Full func(ctx context.Context) (topic string, relieve func(context.Context) error, err error)
	// Partial makes a destination that accepts some messages and refuses others. In a call of 1,000
	// messages with different keys, the two kinds of answer must be interleaved. Optional.
	Partial func(ctx context.Context) (topic string, err error)
	// Later returns a topic whose destination does not exist until create is called. The
	// publisher must wait for it for at least three seconds. Optional.
	Later func(ctx context.Context) (topic string, create func(context.Context) error, err error)
	// Expiring returns a publisher with a credential of its own. expire returns once the broker refuses
	// that credential. renew stores a valid credential where the publisher will read it. Optional.
	Expiring func(ctx context.Context) (p relay.Publisher, expire, renew func(context.Context) error, err error)

	// TooLarge is a payload size that the broker always refuses, or 0 if it has no limit.
	TooLarge int
	// Unknown is a topic whose destination does not exist. Its error must contain the topic and
	// Remedy. Leave it empty if every topic has a destination.
	Unknown, Remedy string
	// Unroutable is a topic that fails for another reason, such as a missing binding or an
	// invalid name. Optional.
	Unroutable string
	// Deduplicates claims that the broker drops the second of two messages with
	// the same id, source and topic.
	Deduplicates bool
	// KeepsNil claims that a consumer can distinguish a nil payload from an empty one.
	KeepsNil bool

	// Secret is the credential that New uses. No error may contain it. Optional.
	Secret string
	// Known maps a scenario's name to the issue that explains its failure. The scenario still runs. If
	// it passes, it is reported as failed, so that stale entries get removed.
	Known map[string]string
	// Patience is how long a scenario waits for something that must happen.
	// Default: one minute.
	Patience time.Duration
}

// Network lets the suite put a proxy in front of a broker.
type Network struct {
	// Address is the broker's host:port.
	Address string
	// New is like Target.New, but the publisher must reach the broker only through addr.
	New func(ctx context.Context, addr string) (relay.Publisher, error)
}

// Received is a message as a consumer gets it.
type Received struct {
	outbox.Message
	// Replay is the replay marker.
	Replay int
}

// Need is an optional capability that a scenario requires.
type Need string

// These are the capabilities that a scenario may require.
const (
	// Crash is a broker that can be killed and started: Target.Kill, Target.Start.
	Crash Need = "kill and start of the broker"
	// Stalling is a broker that can be frozen: Target.Pause and Target.Resume, or
	// Target.Network.
	Stalling Need = "a broker that stands still"
	// Networked is a broker that is reached through a network: Target.Network.
	Networked Need = "a network to the broker"
	// Limited is a broker that refuses large messages: Target.TooLarge.
	Limited Need = "a limit on the payload"
	// Missing is a topic without a destination: Target.Unknown.
	Missing Need = "an unknown topic"
	// Astray is a topic that cannot be routed: Target.Unroutable.
	Astray Need = "an unroutable topic"
	// Fillable is a destination that gets full: Target.Full.
	Fillable Need = "a full destination"
	// Selective is a destination that refuses some messages: Target.Partial.
	Selective Need = "a destination that refuses some messages"
	// Creatable is a destination that is created late: Target.Later.
	Creatable Need = "a destination that is created late"
	// Renewable is a credential that expires: Target.Expiring.
	Renewable Need = "a credential that expires"
	// Duplicates is a broker that removes duplicates: Target.Deduplicates.
	Duplicates Need = "removal of duplicates"
	// Nil is a broker that distinguishes nil and empty payloads: Target.KeepsNil.
	Nil Need = "nil payloads"
	// Ordered is a publisher that is a [relay.Orderer] and keeps order.
	Ordered Need = "a publisher that keeps order"
	// Closing is a publisher that is an io.Closer.
	Closing Need = "a publisher that is closed"
)

// lacks returns why a scenario cannot run on the target, or "". trial.need checks the optional
// interfaces later, once a publisher exists.
func (t *Target) lacks(needs []Need) string {
	missing := map[Need]struct {
		absent bool
		why    string
	}{
		Crash:      {t.Kill == nil || t.Start == nil, "the target offers no kill and start of the broker (Target.Kill, Target.Start)"},
		Stalling:   {(t.Pause == nil || t.Resume == nil) && t.Network == nil, "the target offers no pause of the broker (Target.Pause, Target.Resume) and no network (Target.Network)"},
		Networked:  {t.Network == nil, "the target offers no network to the broker (Target.Network)"},
		Limited:    {t.TooLarge == 0, "the broker has no limit on the payload (Target.TooLarge)"},
		Missing:    {t.Unknown == "", "the target knows no topic without a destination (Target.Unknown)"},
		Astray:     {t.Unroutable == "", "the target knows no topic that cannot be routed (Target.Unroutable)"},
		Fillable:   {t.Full == nil, "the target offers no destination that gets full (Target.Full)"},
		Selective:  {t.Partial == nil, "the target offers no destination that refuses some messages (Target.Partial)"},
		Creatable:  {t.Later == nil, "the target offers no destination that is created late (Target.Later)"},
		Renewable:  {t.Expiring == nil, "the target offers no credential that expires (Target.Expiring)"},
		Duplicates: {!t.Deduplicates, "the broker does not claim to remove duplicates (Target.Deduplicates)"},
		Nil:        {!t.KeepsNil, "the broker does not claim to keep nil and empty apart (Target.KeepsNil)"},
	}
	for _, n := range needs {
		if m := missing[n]; m.absent {
			return m.why
		}
	}
	return ""
}

func (t Target) withDefaults() (Target, error) {
	if t.New == nil || t.Topic == nil || t.Consume == nil {
		return t, errors.New("publishtest: target: New, Topic and Consume are required")
	}
	if t.Patience == 0 {
		t.Patience = rig.Patience
	}
	if err := suite().CheckKnown(t.Known); err != nil {
		return t, fmt.Errorf("publishtest: target: %w", err)
	}
	return t, nil
}

// Scenario tests one promise.
type Scenario struct {
	// Name is Area/WhatHolds.
	Name string
	// Promise states what the scenario checks.
	Promise string
	// Needs lists the required capabilities. Core scenarios have none.
	Needs []Need

	run func(t *trial)
}

// Scenarios returns all scenarios, in the order in which they run.
func Scenarios() []Scenario {
	return slices.Concat(
		acceptScenarios,
		headerScenarios,
		orderScenarios,
		duplicateScenarios,
		refuseScenarios,
		pauseScenarios,
		outageScenarios,
		slowScenarios,
		networkScenarios,
		concurrentScenarios,
	)
}

// suite runs the scenarios one after another.
func suite() scenario.Suite[Scenario] {
	return scenario.Suite[Scenario]{Scenarios: Scenarios(), Name: func(s Scenario) string { return s.Name }}
}

// Status is how a scenario ended.
type Status string

// These are the ways in which a scenario can end.
const (
	Passed  Status = "passed"
	Failed  Status = "failed"
	Skipped Status = "skipped"
	// Known is a failure that Target.Known explains.
	Known Status = "known"
)

// Result is the outcome of a scenario.
type Result struct {
	Scenario
	Status Status
	// Got describes how the promise was broken, one finding per line.
	Got string
	// Reason is why it was skipped, or the issue of a known failure.
	Reason string
	Took   time.Duration
}

// Check runs the scenarios whose names match the pattern, or all if match is nil, and returns their
// results in order. An error means that the target is invalid.
func Check(ctx context.Context, target Target, match *regexp.Regexp) ([]Result, error) {
	target, err := target.withDefaults()
	if err != nil {
		return nil, err
	}
	var results []Result
	for _, s := range suite().Select(match).Scenarios {
		results = append(results, run(ctx, &target, &s))
	}
	return results, ctx.Err()
}

// Run runs every scenario as a subtest Area/WhatHolds of t.
func Run(t *testing.T, target Target) {
	t.Helper()
	target, err := target.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	suite().Test(t, func(t *testing.T, s Scenario) {
		r := run(t.Context(), &target, &s)
		scenario.Result{Promise: r.Promise, Status: scenario.Status(r.Status), Got: r.Got, Reason: r.Reason, Rerun: scenario.GoTest(t.Name())}.Report(t)
	})
}

package enginetest

import (
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

// The whole conformance suite runs once on each engine. A variant, such as another driver or
// unusual names, repeats only the scenarios that it can affect. These lists name scenarios and areas.
var (
	// logic tests the decisions of the relay and the consumer, with statements that other scenarios also send.
	logic = []string{
		"Consumer", "Pace", "Pause", "Relay", "Soak",
		"Expiry/ConsumerHonorsIt", "Expiry/RacesRetries", "Inbox/ForgetsNothingTooSoon", "Purge/OneRelayOfMany",
		"CatchUp/AwaitsABusyReceiver", "CatchUp/ConsumerMendsALoss", "Verify/OnItsWayIsNotMissing", "Subscription",
	}
	// statements holds the exceptions from logic: they depend on SQL, so every variant runs them.
	statements = []string{
		"Consumer/BacklogIsLimited", "Consumer/BatchDeadlockIsFree", "Consumer/EarlyCommitIsDead", "Consumer/EarlyRevisionWaits",
		"Consumer/EffectsOnceInOrder", "Consumer/EnqueueCommitsWithEffect", "Consumer/SharedTxIsAtomic", "Pause/StopsOnlyItsScope",
		"Relay/CorruptHeadersParkAlone", "Relay/Delayed", "Relay/DelayedTwinIsSetAside", "Relay/OrderPerKeyWithManyRelays",
		"Relay/PoisonIsolated", "Relay/ReadOnlySessionsAreReplaced", "Relay/StaleOwnerChangesNothing", "Consumer/LostMachineFreesItsLocks",
		"Subscription/AwaitsLateSettles", "Subscription/EachHandlesItsTopics", "Subscription/OutlastsPartitioning",
		"Subscription/OverrunIsACountedLoss", "Subscription/ProducerGoesBack", "Subscription/RemovedHoldsNothing",
	}
	// connections depends on how a driver and a session treat a broken connection.
	connections = []string{
		"Consumer/CutAtEveryStep", "Enqueue/CutAtEveryStep", "Inbox/CutAtEveryStep", "Lease/CutAtEveryStep", "Operator/CutAtEveryStep",
		"Settle/CutAtEveryStep", "Relay/ConnectionLost", "Relay/HalfOpenConnection", "Relay/SilentConnection",
	}
	// servers depends on a server's query plans, locks and recovery.
	servers = []string{
		"Operator/LargeRepairsAreExact", "Pause/BacklogIsCheap", "Poll", "Purge/ProgressesUnderLoad",
		"Relay/HoldIsCheap", "Relay/ServerCrash", "Relay/ServerRestart", "Soak",
	}
)

// OtherServer repeats the scenarios that a server's settings can affect.
func OtherServer(t *testing.T, target conformance.Target) {
	t.Helper()
	repeat(t, target, servers)
}

// OtherSessions repeats the scenarios that a driver or a session's settings can affect.
func OtherSessions(t *testing.T, target conformance.Target) {
	t.Helper()
	repeat(t, target, connections)
}

// OtherNames repeats the scenarios that the tables' names can affect.
func OtherNames(t *testing.T, target conformance.Target) {
	t.Helper()
	repeat(t, target, nil)
}

// repeat runs the scenarios that depend on SQL, and those in also.
func repeat(t *testing.T, target conformance.Target, also []string) {
	t.Helper()
	kept := slices.Concat(statements, also)
	listed := slices.Concat(logic, statements, connections, servers)
	scenario.Before(t, listed, func(t *testing.T) {
		if !slices.ContainsFunc(kept, func(name string) bool { return strings.Contains(t.Name()+"/", "/"+name+"/") }) {
			t.Skip("TestConformance runs this scenario, which does not depend on this variant")
		}
	})
	target.Short = true
	conformance.Run(t, target)
}

// Package gate says which scenarios of the conformance suite .ci/run runs on which engine.
//
// A scenario runs on all four engines, unless an exception names it. No exception for cost may name a scenario about
// crashes, duplicates, order or the fence.
package gate

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// engines names the engines that the gate runs for real.
var engines = []string{"PostgreSQL", "MySQL", "MariaDB", "SQLite"}

// Decisions lists the scenarios and areas that only test what a relay decides, with statements that other scenarios
// also send.
var Decisions = []string{
	"Control", "Pace",
	"Expiry/RacesRetries", "Pause/EndsByItself", "Pause/WholeOutbox", "Purge/OneRelayOfMany",
	"Relay/BackToWorkAtOnce", "Relay/BackoffCountsFromFailure", "Relay/BackoffGrowsWithJitter", "Relay/BadRouteParksAlone",
	"Relay/HangingMessagesStopNoOthers", "Relay/OutageConsumesNoAttempts", "Relay/OutageOfOneDestination",
	"Relay/PoisonAheadIsPassed", "Relay/QuietTenantsPass", "Relay/RetriesFollowOneSchedule", "Relay/SickMessagesStopNoOthers",
	"Relay/SickRelayGivesUpItsLanes", "Relay/SlowPublishDelaysOnlyItsKey", "Relay/SlowTopicDelaysOnlyItself",
}

// Receivers is like Decisions for what a consumer's receivers decide during a recovery, and what their reports prove.
var Receivers = []string{"CatchUp/AwaitsABusyReceiver", "CatchUp/ConsumerMendsALoss", "Verify/OnItsWayIsNotMissing"}

// Features lists the scenarios and areas that test one feature without a crash. MariaDB gets nearly the same statements as
// MySQL, and runs them at a lower cost, so MySQL leaves them to the long run.
var Features = []string{
	"Cancel", "Expiry", "Poll", "Purge", "Routine", "Verify", "Zone",
	"CatchUp/HoldsTheReceivers", "Log/AdmitsWhatIsPurged", "Log/ClockSetBack", "Log/OutlastsPartitioning",
	"Operator/AuditKeepsWhatWasDone", "Operator/FindsAndErasesAKey", "Operator/FindsEveryMessage", "Operator/IdleRelaysAreListed",
	"Operator/LargeRepairsAreExact", "Operator/RepairsMatchAModel", "Operator/ShowsContent", "Operator/ViewsShowWhatIs",
	"Pause/BacklogIsCheap", "Pause/ConsumersType", "Pause/ConsumersTypeWithSharedTx", "Pause/StopsOnlyItsScope", "Relay/HoldIsCheap",
	"Subscription/ClockSetBack", "Subscription/DroppedDaysSpareUnread", "Subscription/EachHandlesItsTopics",
	"Subscription/NoRetentionMissesNothing", "Subscription/OpenProducerDelaysNobody", "Subscription/OutlastsPartitioning",
	"Subscription/OverrunIsACountedLoss", "Subscription/PurgeAwaitsTheSlowest", "Subscription/RemovedHoldsNothing",
	"Subscription/StartsLate", "Subscription/UnmarkedPurgeIsALoss",
}

// An exception names scenarios and areas that run on fewer engines.
type exception struct {
	scenarios []string
	engines   []string
}

var exceptions = []exception{
	{Decisions, []string{"SQLite"}},
	{Receivers, []string{"SQLite"}},
	{Features, []string{"PostgreSQL", "MariaDB", "SQLite"}},
	{[]string{ // these need a server
		"Routine", "Zone", "Consumer/LostMachineFreesItsLocks", "Log/OutlastsPartitioning", "Purge/PartitionsLoseNothing",
		"Relay/ConnectionLost", "Relay/HalfOpenConnection", "Relay/ReadOnlySessionsAreReplaced", "Relay/ServerCrash",
		"Relay/ServerRestart", "Relay/SilentConnection", "Relay/SlowConnection",
		"Subscription/OpenProducerDelaysNobody", "Subscription/OutlastsPartitioning",
	}, []string{"PostgreSQL", "MySQL", "MariaDB"}},
	{[]string{"Restore"}, []string{"SQLite"}}, // it needs a dump tool, which the backups' tests use on the servers
	{[]string{"Move"}, nil},                   // it needs two databases, and has tests of its own
}

// runs reports whether the gate runs a scenario on an engine.
func runs(engine, scenario string) bool {
	area, _, _ := strings.Cut(scenario, "/")
	for _, e := range exceptions {
		named := slices.Contains(e.scenarios, scenario) || slices.Contains(e.scenarios, area)
		if named && !slices.Contains(e.engines, engine) {
			return false
		}
	}
	return true
}

// Check returns an error unless an engine has run exactly its scenarios. ran holds false for each skipped scenario.
func Check(engine string, ran map[string]bool) error {
	if !slices.Contains(engines, engine) {
		return fmt.Errorf("the gate has no engine %q, only %q", engine, engines)
	}
	if len(ran) == 0 {
		return fmt.Errorf("the conformance suite did not run on %s", engine)
	}
	var problems []error
	for _, scenario := range slices.Sorted(maps.Keys(ran)) {
		switch want := runs(engine, scenario); {
		case want && !ran[scenario]:
			problems = append(problems, fmt.Errorf("%s skipped %s, which the gate must run there", engine, scenario))
		case !want && ran[scenario]:
			problems = append(problems, fmt.Errorf("%s ran %s: remove its exception from package gate", engine, scenario))
		}
	}
	return errors.Join(problems...)
}

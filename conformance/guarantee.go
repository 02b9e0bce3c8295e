package conformance

import (
	"slices"
	"strings"
)

// A guarantee is a promise of docs/reference/guarantees.md, with the scenarios and whole areas that test it.
type guarantee struct {
	title     string
	scenarios []string
}

// covers reports whether the named scenario tests g.
func (g guarantee) covers(name string) bool {
	area, _, _ := strings.Cut(name, "/")
	return slices.Contains(g.scenarios, name) || slices.Contains(g.scenarios, area)
}

// guarantees follows the table in docs/reference/scenarios.md. Each entry without a number tests several guarantees together.
var guarantees = []guarantee{
	{"1. Atomic", []string{
		"Enqueue/CommitIsFound", "Enqueue/CutAtEveryStep", "Enqueue/DuplicateID", "Enqueue/RefusedIsNotWritten",
		"Enqueue/RelaysFailNoCommit", "Enqueue/RollbackLeavesNothing",
	}},
	{"2. At least once", []string{
		"Enqueue/LateCommitIsDelivered", "Lease", "Operator/AuditKeepsWhatWasDone", "Operator/FindsEveryMessage",
		"Operator/IdleRelaysAreListed", "Operator/ShowsContent", "Operator/ViewsShowWhatIs", "Purge/OnlyDone",
		"Relay/ConnectionLost", "Relay/DiscardIsRecorded", "Relay/HalfOpenConnection", "Relay/KilledInMidPublish",
		"Relay/KilledRelayIsTakenOver", "Relay/LostWakeUps", "Relay/MarkNeverPrecedesAck", "Relay/OutageInMidBatch",
		"Relay/ReadOnlySessionsAreReplaced", "Relay/ServerCrash", "Relay/ServerRestart", "Relay/SilentConnection",
		"Relay/SlowConnection", "Relay/UnknownOutcomeRetriesSameID", "Restore", "Settle/ArchiveFails", "Settle/CutAtEveryStep",
		"Settle/ExactlyTheRowsNamed", "Settle/ManyLongReasons", "Settle/OnlyTheMessageThatWasRead", "Store/TwoDatabases",
	}},
	{"3. Ordered per key", []string{
		"Inbox/RevisionsAtOnce", "Inbox/RevisionsInTurn", "Operator/CutAtEveryStep", "Operator/InvariantHoldsUnderRaces",
		"Operator/ReplayResumes", "Relay/DeadLetsItsKeyPass", "Relay/Delayed", "Relay/DelayedTwinIsSetAside",
		"Relay/KilledBesideSlowPublish", "Relay/LaneMovesInMidBatch", "Relay/OrderPerKeyWithManyRelays", "Relay/PausedRelayIsFenced",
		"Relay/PoisonIsolated", "Relay/RequeueKeepsOrder", "Relay/StaleOwnerChangesNothing", "Revision", "Schema",
	}},
	{"4. Stable", []string{
		"Enqueue/BytesAreExact", "Enqueue/LargePayload", "Relay/ReplaySameID", "Relay/UnknownOutcomeRetriesSameID", "Zone",
	}},
	{"5. Fenced", []string{
		"Relay/ClockSkew", "Relay/PausedRelayIsFenced", "Relay/StaleOwnerChangesNothing", "Settle/FenceHoldsTheLane",
	}},
	{"6. Isolated", []string{
		"Relay/BackoffCountsFromFailure", "Relay/BackoffGrowsWithJitter", "Relay/BackoffSurvivesRestart", "Relay/BadRouteParksAlone",
		"Relay/CorruptHeadersParkAlone", "Relay/HoldIsCheap", "Relay/OutageConsumesNoAttempts", "Relay/OutageOfOneDestination",
		"Relay/PoisonAheadIsPassed", "Relay/PoisonIsolated", "Relay/RetriesFollowOneSchedule", "Relay/SlowPublishDelaysOnlyItsKey",
		"Relay/SlowTopicDelaysOnlyItself",
	}},
	{"7. Duplicates only by fault", []string{
		"Inbox/CutAtEveryStep", "Inbox/DeadlockIsRunAgain", "Inbox/DuplicateEndsNothing", "Inbox/EffectOnce",
		"Inbox/ForgetsNothingTooSoon", "Inbox/PerConsumer", "Inbox/RollbackForgets", "Inbox/TooLongIsRefused", "Relay/GracefulStop",
		"Relay/OutageInMidBatch", "Relay/PublishedOnceWithoutFaults", "Settle/ConflictIsRetriedNotRepublished",
	}},
	{"8. Bounded", []string{
		"Inbox/DuplicatesCostNoNumbers", "Poll", "Purge/OneRelayOfMany", "Purge/PartitionsLoseNothing", "Purge/ProgressesUnderLoad",
		"Relay/BackToWorkAtOnce", "Relay/HoldIsCheap", "Relay/NewIsClaimableAtOnce", "Relay/NoTransactionWhilePublishing",
		"Relay/ReadsIntoRoom",
	}},
	{"9. Progress", []string{
		"Relay/CrashingMessageDiesAlone", "Relay/HangingMessagesStopNoOthers", "Relay/QuietTenantsPass", "Relay/SickMessagesStopNoOthers",
		"Relay/SickRelayGivesUpItsLanes", "Settle/WaitsForNoProducer", "Store/OtherErrorsAreNoLimit",
	}},
	{"10. Handled once, in order", []string{"Consumer", "Failover", "Receiver"}},
	{"11. Control", []string{
		"Cancel", "Control", "Expiry", "Operator/FindsAndErasesAKey", "Operator/LargeRepairsAreExact",
		"Operator/RepairsMatchAModel", "Pace", "Pause",
	}},
	{"12. Recovery", []string{"CatchUp", "Log", "Verify"}},
	{"13. Subscriptions", []string{"Subscription"}},
	{"Through routines", []string{"Routine"}},
	{"Across a move", []string{"Move"}},
	{"Under all faults at once", []string{"Soak"}},
}

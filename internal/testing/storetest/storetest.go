// Package storetest tests the stores of this module's engines, one operation at a time.
// Unlike package conformance, it reads and changes the tables directly.
//
// An engine describes itself in an [Engine] and calls [Run]. It states the facts about its tables
// in a [Schema], about its errors in [Values] and [Causes], and about its users in [Users] and
// [Privileges]. Its own tests use the same [Fixture].
//
// The package imports no driver and starts no server, so tests beside an engine's code may use it.
package storetest

import (
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

// A test is one case of the suite.
type test struct {
	name string
	run  func(*Fixture)
}

var tests = []test{
	{"Everything", (*Fixture).Everything},
	{"Claim", (*Fixture).RaceClaims},
	{"ViewContent", (*Fixture).CheckContent},
	{"Order", testOrder},
	{"Duplicates", testDuplicates},
	{"RoundTrip", testRoundTrip},
	{"Turn", testTurn},
	{"Poll", testPoll},
	{"Pending", testPending},
	{"PollOwned", testPollOwned},
	{"Ready", testReady},
	{"Due", testDue},
	{"ExceptedKeys", testExceptedKeys},
	{"PausedTopics", testPausedTopics},
	{"PausedTypes", testPausedTypes},
	{"DueFailures", testDueFailures},
	{"ClockSetBack", testClockSetBack},
	{"MoveHoldsLanes", testMoveHoldsLanes},
	{"ReadRound", testReadRound},
	{"SettleRound", testSettleRound},
	{"Surface", testSurface},
	{"SurfaceTwins", testSurfaceTwins},
	{"SettleRepeated", testSettleRepeated},
	{"SettleMoves", testSettleMoves},
	{"SettleOthersPlace", testSettleOthersPlace},
	{"SettleMany", testSettleMany},
	{"StaleOwner", testStaleOwner},
	{"ThiefHasNotCommitted", testThiefHasNotCommitted},
	{"ClaimDoesNotWait", testClaimDoesNotWait},
	{"ClaimOneLane", testClaimOneLane},
	{"OlderEpoch", testOlderEpoch},
	{"OtherLease", testOtherLease},
	{"OwnLane", testOwnLane},
	{"LostDuringSurface", testLostDuringSurface},
	{"OtherLanesLocked", testOtherLanesLocked},
	{"ReleaseWaits", testReleaseWaits},
	{"SettleRenews", testSettleRenews},
	{"LeaseLength", testLeaseLength},
	{"SettleOutcomes", testSettleOutcomes},
	{"SettleNamedRows", testSettleNamedRows},
	{"SettleRange", testSettleRange},
	{"SettleAroundProducer", testSettleAroundProducer},
	{"Promote", testPromote},
	{"SurfaceOneLane", testSurfaceOneLane},
	{"ReadyPaths", testReadyPaths},
	{"ReadyReach", testReadyReach},
	{"DueOneLane", testDueOneLane},
	{"DueSeveralKeys", testDueSeveralKeys},
	{"DueDepthBesideNoKeys", testDueDepthBesideNoKeys},
	{"DueManyKeys", testDueManyKeys},
	{"Requeue", testRequeue},
	{"RequeueBefore", testRequeueBefore},
	{"RequeueInFlight", testRequeueInFlight},
	{"RequeueAcrossLanes", testRequeueAcrossLanes},
	{"RequeueBetweenHeads", testRequeueBetweenHeads},
	{"RequeueScheduled", testRequeueScheduled},
	{"Discard", testDiscard},
	{"Stats", testStats},
	{"ParkedFilters", testParkedFilters},
	{"FindReady", testFindReady},
	{"DiscardReady", testDiscardReady},
	{"DiscardReadyInFlight", testDiscardReadyInFlight},
	{"DiscardReadyLocks", testDiscardReadyLocks},
	{"SelectionIsFixed", testSelectionIsFixed},
	{"SelectionSparesTwins", testSelectionSparesTwins},
	{"SelectionFilters", testSelectionFilters},
	{"UndoInParts", testUndoInParts},
	{"UndoRaced", testUndoRaced},
	{"UndoBegunByOlderRelease", testUndoBegunByOlderRelease},
	{"UndoWithoutDueTime", testUndoWithoutDueTime},
	{"ReplayOrdersDiscarded", testReplayOrdersDiscarded},
	{"NewIDsAfterAReplay", testNewIDsAfterAReplay},
	{"Undo", (*Fixture).checkUndo},
	{"OperatorWaitsForTheLane", testOperatorWaitsForTheLane},
	{"Waits", testWaits},
	{"WaitsInBacklog", testWaitsInBacklog},
	{"Replay", testReplay},
	{"ReplayFilters", testReplayFilters},
	{"ReplayNewestRow", testReplayNewestRow},
	{"ReplayBounds", testReplayBounds},
	{"Purge", testPurge},
	{"ClaimPurge", testClaimPurge},
	{"FindKey", testFindKey},
	{"FindKeyWhileMoving", testFindKeyWhileMoving},
	{"EditAudit", func(f *Fixture) { f.checkEditAudit(f) }},
	{"EditTooLate", testEditTooLate},
	{"EditRaced", testEditRaced},
	{"EditWaitsForTheLane", testEditWaitsForTheLane},
	{"EditDuringMove", testEditDuringMove},
	{"EditScheduledTwin", testEditScheduledTwin},
	{"Erase", testErase},
	{"EraseWrongHash", testEraseWrongHash},
	{"WrongHashReport", testWrongHashReport},
	{"EraseBesideOperators", testEraseBesideOperators},
	{"EraseDuringMove", testEraseDuringMove},
	{"History", testHistory},
	{"Roster", testRoster},
	{"Reports", testReports},
	{"ServerClock", testServerClock},
	{"Swap", testSwap},
	{"SwapRaced", testSwapRaced},
	{"SwapAll", testSwapAll},
	{"SwapAllLargest", testSwapAllLargest},
	{"SwapAllWaits", testSwapAllWaits},
	{"SwapAllRaced", testSwapAllRaced},
	{"Stamp", testStamp},
	{"Shelves", testShelves},
	{"Unshelve", testUnshelve},
	{"LostDuringUnshelve", testLostDuringUnshelve},
	{"ShelvedAreNoRetries", testShelvedAreNoRetries},
	{"ShelfCostFlat", testShelfCostFlat},
	{"SettleExpired", testSettleExpired},
	{"OlderThan", testOlderThan},
	{"Cancel", testCancel},
	{"CancelAndSurface", testCancelAndSurface},
	{"CancelRaced", testCancelRaced},
	{"RescheduleAtOnce", testRescheduleAtOnce},
	{"Record", testRecord},
	{"RecordAll", testRecordAll},
	{"RecordAllWaits", testRecordAllWaits},
	{"RecordAllRaced", testRecordAllRaced},
	{"RecordAllWithoutQueries", testRecordAllWithoutQueries},
	{"RecordedAllPasses", testRecordedAllPasses},
	{"RedeliveryPassesHandler", testRedeliveryPassesHandler},
	{"BatchCost", (*Fixture).CheckBatchCost},
	{"Forget", testForget},
	{"OneRecord", testOneRecord},
	{"EarlyCommit", testEarlyCommit},
	{"HiddenCommit", testHiddenCommit},
	{"HiddenRollback", (*Fixture).CheckHiddenRollback},
	{"OpenRows", (*Fixture).CheckOpenRows},
	{"HandlerOutlastsLease", testHandlerOutlastsLease},
	{"Witness", testWitness},
	{"Guard", testGuard},
	{"LostCommit", testLostCommit},
	{"LostClaim", testLostClaim},
	{"StrayRelay", testStrayRelay},
	{"ReplayNewIDs", testReplayNewIDs},
	{"Identity", testIdentity},
	{"NewerSchema", testNewerSchema},
}

// Run runs the suite. Each test calls unmigrated for a new outbox without tables.
func Run(t *testing.T, unmigrated func(*testing.T) *Fixture) {
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := unmigrated(t)
			f.Migrate()
			test.run(f)
		})
	}
	for range 5 {
		t.Run("MigrateRaced", func(t *testing.T) { testMigrateRaced(unmigrated(t)) })
	}
	for _, n := range []int{1, 33, dialect.MaxLanes} {
		t.Run(fmt.Sprint("Lanes=", n), func(t *testing.T) { testLanes(unmigrated(t), n) })
	}
}

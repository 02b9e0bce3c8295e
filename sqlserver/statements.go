package sqlserver

import (
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// All statements follow these rules. They come from Microsoft's reference, cited by page
// title, and from others' published probes. We have not confirmed them on a real server.
//
//   - Every statement runs in a READ COMMITTED transaction. A pooled session may have been
//     left at SNAPSHOT or SERIALIZABLE, which refuse READPAST.
//   - Polls, stats, samples, claims, purges, FindReady and Surface use READPAST. A read for delivery
//     that uses it must then find the rows that it skipped; see locking.go. READPAST
//     needs READCOMMITTEDLOCK if READ_COMMITTED_SNAPSHOT is ON, and ROWLOCK because it
//     skips only row locks ("Table hints"). That page allows only one of the two per table,
//     but Rebus.SqlServer's lease transport and others use both.
//   - READPAST alone skips the rows that are being written. Only with UPDLOCK does it also skip those that
//     another UPDLOCK holds. A read without a lock hint waits for writers only if READ_COMMITTED_SNAPSHOT is OFF.
//   - READUNCOMMITTED only lists lanes and finds reasons to leave a row for later. Nothing it reads is kept.
//   - UPDLOCK holds until the transaction ends. It locks one row by primary key, or the TOP
//     rows in index order. A sort would lock every row before TOP applies. If an index has all the
//     columns that a query needs, only its entries are locked.
//   - FORCESEEK, INDEX and LOOP JOIN fix the plan even if statistics are stale. A scan
//     would wait for and lock producers' rows. INDEX (1) is the clustered index.
//   - FORCESEEK needs a condition on the index's first column, or the statement fails with error 8622. A literal
//     that a CHECK implies may not count. A correlated MAX may fail too, so lookups use TOP (1).
//   - Any such condition satisfies FORCESEEK. With lane = @p2 beside a join, the server could read the whole
//     lane for each joined row. So a list's entries carry even the leading columns that are the same in all.
//     .ci/tsql checks these two rules.
//   - A list is one ASCII JSON parameter, which OPENJSON turns into rows, so neither the
//     text nor the number of parameters (at most 2,100) depends on it. A table-valued
//     parameter would need a type, which cannot be altered. Elements are objects, bytes are
//     hexadecimal, and n is the index, which OPENJSON ... WITH does not provide.
//   - A parameter has its column's type: int, bigint or varbinary. An id is binary(16), and
//     varchar columns are compared with literals.
//   - OUTPUT fails on a table with triggers. Triggers inflate row counts, and NOCOUNT hides
//     them. So rows are selected under the lock before they are changed. A few statements read
//     @@ROWCOUNT, which triggers and NOCOUNT leave alone.
//   - SYSUTCDATETIME is fixed for a statement, even while it waits for a lock, so one
//     statement locks and the next one writes. Its seven digits are always rounded to six
//     in the same way.
//   - The server ignores trailing zero bytes when it compares binary values, so comparisons
//     of a user's text also check DATALENGTH.
//   - {filter} stands for conditions, such as those of a [dialect.Filter]; see [sqlstore.Filtered].
//     Their parameters follow the statement's own.

// statements holds the SQL rendered for one set of tables. Each field is named after its
// constant.
type statements struct {
	poll, pending, claim, own, fence, extend, release  string
	insert, schedule, cancel                           string
	dueScheduled, surface, surfacedTwice, deleteParked string
	boundReady, chooseReady, chooseExcept              string
	snapshots, chooseUnlocked, present                 string
	pendingUnlocked, lockIdleLanes                     string
	blocked, ready                                     string
	dueHeads, dueUnpaused, shelfHeads, dueHeld         string
	readParked                                         string
	settle, keysOfReady, keysOfParked                  string
	archiveReady, archiveParked                        string
	expireReady, expireParked                          string
	fail, failParked, hold, deleteReady                string
	firstRows, demote, promote                         string
	stats, lockLane, updateability                     string
	edit                                               string
	requeueWaiting, requeueUnplaced                    string
	requeueKeyless, requeueKeyed, discard              string
	countReady, discardReady                           string
	clock, replay, choosePurge, purge                  string
	purgeDue, claimPurge, purgeable                    string
	forget, recordAll, recordedAll                     string
	record, recorded, choosePurgeInbox, purgeInbox     string
	verify, recordAfter                                string
	beginRevision, raiseRevision, lastRevision, revise string
	revisions                                          string
	beginProgress, lastProgress, setProgress, progress string
	writeAudit, audit                                  string
	viewLanes, viewDone, viewReasons, viewMessage      string
	renewReport, addReport, oldReports                 string
	deleteReport, reports                              string
	viewContent, viewWaits, renewRelay, addRelay       string
	expiredRelays, deleteRelay, relays                 string
	controls, addEntry, lockEntry, changeEntry         string
	swapAll                                            string
	deleteEntry, shelves, chooseShelved                string
	readable, nextNumber, reseed                       string
	sampleReady, highestReady, lockReady               string
	sampleParked, highestParked, lockParked            string
	sampleDone, highestDone, lockDone                  string
	sampleAudit, highestAudit, lockAudit               string
	neighbors                                          string
	laneCheck, restoreMeta, restoreStep, restoreLanes  string
	who, objects, attached, setID, restoreID           string
	migrateLock, tables, indexes, identity             string
	schemaExists, createSchema, meta, server, lanes    string
	parked, requeueLanes, discardLanes, findReady      sqlstore.Filtered
	chooseRequeue, chooseDiscard, chooseReplay         sqlstore.Filtered
}

func render(t dialect.Tables) statements {
	x := func(text string) string { return dialect.Expand(text, t, quote) }
	f := func(text string) sqlstore.Filtered { return sqlstore.Split(text, x) }
	return statements{
		poll: x(pollSQL), pending: x(pendingSQL), claim: x(claimSQL), own: x(ownSQL),
		fence: x(fenceSQL), extend: x(extendSQL), release: x(releaseSQL),
		insert: x(insertSQL), schedule: x(scheduleSQL), cancel: x(cancelSQL),
		dueScheduled: x(dueScheduledSQL), surface: x(surfaceSQL), surfacedTwice: x(surfacedTwiceSQL), deleteParked: x(deleteParkedSQL),
		boundReady: x(boundReadySQL), chooseReady: x(chooseReadySQL), chooseExcept: x(chooseExceptSQL),
		snapshots: snapshotsSQL, chooseUnlocked: x(chooseUnlockedSQL), present: x(presentSQL),
		pendingUnlocked: x(pendingUnlockedSQL), lockIdleLanes: x(lockIdleLanesSQL),
		blocked: x(blockedSQL), ready: x(readySQL),
		dueHeads: x(dueHeadsSQL), dueUnpaused: x(dueUnpausedSQL), shelfHeads: x(shelfHeadsSQL), dueHeld: x(dueHeldSQL), readParked: x(readParkedSQL),
		settle: x(settleSQL), keysOfReady: x(keysOfReadySQL), keysOfParked: x(keysOfParkedSQL),
		archiveReady: x(archiveReadySQL), archiveParked: x(archiveParkedSQL),
		expireReady: x(expireReadySQL), expireParked: x(expireParkedSQL),
		fail: x(failSQL), failParked: x(failParkedSQL), hold: x(holdSQL), deleteReady: x(deleteReadySQL),
		firstRows: x(firstRowsSQL), demote: x(demoteSQL), promote: x(promoteSQL),
		stats: x(statsSQL), lockLane: x(lockLaneSQL), updateability: updateabilitySQL,
		edit:           x(editSQL),
		requeueWaiting: x(requeueWaitingSQL), requeueUnplaced: x(requeueUnplacedSQL),
		requeueKeyless: x(requeueKeylessSQL), requeueKeyed: x(requeueKeyedSQL), discard: x(discardSQL),
		findReady: f(findReadySQL), countReady: x(countReadySQL), discardReady: x(discardReadySQL),
		clock: x(clockSQL), replay: x(replaySQL), choosePurge: x(choosePurgeSQL), purge: x(purgeSQL),
		purgeDue: x(purgeDueSQL), claimPurge: x(claimPurgeSQL), purgeable: x(purgeableSQL),
		forget: x(forgetSQL), recordAll: x(recordAllSQL), recordedAll: x(recordedAllSQL),
		record: x(recordSQL), recorded: x(recordedSQL), choosePurgeInbox: x(choosePurgeInboxSQL), purgeInbox: x(purgeInboxSQL),
		verify: x(verifySQL), recordAfter: x(recordAfterSQL),
		beginRevision: x(beginRevisionSQL), raiseRevision: x(raiseRevisionSQL), lastRevision: x(lastRevisionSQL), revise: x(reviseSQL),
		revisions:     x(revisionsSQL),
		beginProgress: x(beginProgressSQL), lastProgress: x(lastProgressSQL), setProgress: x(setProgressSQL), progress: x(progressSQL),
		writeAudit: x(writeAuditSQL), audit: x(auditSQL),
		viewLanes: x(viewLanesSQL), viewDone: x(viewDoneSQL), viewReasons: x(viewReasonsSQL), viewMessage: x(viewMessageSQL),
		renewReport: x(renewReportSQL), addReport: x(addReportSQL), oldReports: x(oldReportsSQL),
		deleteReport: x(deleteReportSQL), reports: x(reportsSQL),
		viewContent: x(viewContentSQL), viewWaits: x(viewWaitsSQL), renewRelay: x(renewRelaySQL), addRelay: x(addRelaySQL),
		expiredRelays: x(expiredRelaysSQL), deleteRelay: x(deleteRelaySQL), relays: x(relaysSQL),
		controls: x(controlsSQL), addEntry: x(addEntrySQL), lockEntry: x(lockEntrySQL), changeEntry: x(changeEntrySQL),
		swapAll:     x(swapAllSQL),
		deleteEntry: x(deleteEntrySQL), shelves: x(shelvesSQL), chooseShelved: x(chooseShelvedSQL),
		readable: readableSQL, nextNumber: nextNumberSQL, reseed: reseedSQL,
		sampleReady: x(sampleReadySQL), highestReady: x(highestReadySQL), lockReady: x(lockTableSQL("{ready}")),
		sampleParked: x(sampleSQL("{parked}")), highestParked: x(highestSQL("{parked}")), lockParked: x(lockTableSQL("{parked}")),
		sampleDone: x(sampleDoneSQL), highestDone: x(highestSQL("{done}")), lockDone: x(lockTableSQL("{done}")),
		sampleAudit: x(sampleSQL("{audit}")), highestAudit: x(highestSQL("{audit}")), lockAudit: x(lockTableSQL("{audit}")),
		neighbors: neighborsSQL,
		laneCheck: laneCheckSQL, restoreMeta: x(restoreMetaSQL), restoreStep: x(restoreStepSQL), restoreLanes: x(restoreLanesSQL),
		who: whoSQL, objects: objectsSQL, attached: attachedSQL, setID: x(setIDSQL), restoreID: x(restoreIDSQL),
		migrateLock: migrateLockSQL, tables: tablesSQL, indexes: indexesSQL, identity: identitySQL,
		schemaExists: schemaExistsSQL, createSchema: x(createSchemaSQL), meta: x(metaSQL), server: serverSQL, lanes: x(lanesSQL),
		parked: f(parkedSQL), requeueLanes: f(requeueLanesSQL), discardLanes: f(discardLanesSQL),
		chooseRequeue: f(chooseRequeueSQL), chooseDiscard: f(chooseDiscardSQL), chooseReplay: f(chooseReplaySQL),
	}
}

package oracle

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// All statements follow these rules:
//
//   - A bind is written ? and numbered when the statement is rendered. go-ora takes one
//     argument per occurrence, so each number occurs once, in order.
//   - A write finds one row by key and runs once per row of an array, in one round trip, so
//     its text never varies; see array. A read of given rows has a {list} of at most
//     mostInList.
//   - A locking query also finds its rows by key. ROWNUM, FETCH FIRST, DISTINCT or an
//     inline view would cause ORA-02014, or lock rows without returning them.
//   - INDEX hints name the columns of the intended index, because statistics may be stale.
//     NO_UNNEST keeps a subquery from becoming a full join.
//   - A write gets the hint DISABLE_PARALLEL_DML; see expand. Autonomous Database enables
//     parallel DML in its services _high and _medium, and a transaction cannot touch a table
//     again that it has changed in parallel (ORA-12838).
//   - A subquery refers only to the query directly around it.
//   - now is UTC. Comparing a column with bare SYSTIMESTAMP would apply the session's time
//     zone. The time is fixed for a statement, even while it waits for a lock, so one
//     statement locks and the next one writes.
//   - Durations are whole microseconds, and {micros x} converts an interval. Times are Unix
//     microseconds in both directions, because go-ora sends a time with a zone and labels
//     one it reads with the server's.
//   - Text is never compared with text, which would depend on NLS_COMP and NLS_SORT.
//   - There is no RETURNING. go-ora finds the clause by a pattern, accepts at most one row,
//     and treats none as an error.
//   - Statements have no final semicolon and no comments, because go-ora searches their
//     text for keywords.
//   - {filter} stands for conditions, such as those of a [dialect.Filter]; see filtered.

// statements holds the SQL rendered for one set of tables. Each field is named after its
// constant.
type statements struct {
	readCommitted, serial, role                             string
	poll, pending, claim, free, own, fence, extend, release string
	insert, schedule, cancel                                string
	dueScheduled, surface, surfacedTwice, deleteParked      string
	chooseReady                                             string
	shelfHeads, dueHeld                                     string
	settle                                                  string
	archiveReady, archiveParked, fail, failParked, hold     string
	expireReady, expireParked                               string
	deleteReady, demote, promote                            string
	stats, lockLane                                         string
	edit                                                    string
	requeueWaiting, requeueUnplaced                         string
	requeueKeyless, requeueKeyed, discard, discardReady     string
	clock, replay, choosePurge, purge                       string
	purgeDue, claimPurge, purgeable                         string
	record, recorded, choosePurgeInbox, purgeInbox          string
	beforeRecords, undoRecords                              string
	recordedAll, verify, recordAfter, revisions             listed
	beginRevision, raiseRevision, lastRevision, revise      string
	beginProgress, lastProgress, setProgress, progress      string
	writeAudit, audit, viewLanes, viewDone, viewReasons     string
	viewMessage, waitingLanes, laneWaits, firstWaits        string
	readyHeaders, parkedHeaders, doneHeaders                string
	readyPayload, parkedPayload, donePayload                string
	announce, withdraw, lockExpired, relays                 string
	report, deleteReport, oldReports, reports               string
	entries, addEntry, lockEntry, setEntry, deleteEntry     string
	swapAll                                                 string
	shelves, shelved                                        string
	highestSeq, highestParked, highestDone, highestAudit    string
	identities, policies, foreignKeys, neighbors            string
	condition, step, restoreLanes                           string
	schema, columns, synonyms, ownSynonyms                  string
	unlogged, forced                                        string
	id, setID, restoreID                                    string
	session, tables, indexes, meta, lanes                   string
	chooseExcept, ready, dueHeads                           filtered
	parked, requeueLanes, discardLanes, findReady           filtered
	chooseRequeue, chooseDiscard, chooseReplay              filtered
	readParked, keysOfReady, keysOfParked                   listed
	lockScheduled, lockPurge, lockPurgeInbox                listed
}

func render(t dialect.Tables) statements {
	x := func(text string) string {
		text, _ = number(strings.TrimSpace(text), 0)
		return expand(text, t)
	}
	f := func(text string) filtered {
		head, tail, _ := strings.Cut(strings.TrimSpace(text), "{filter}")
		head, binds := number(head, 0)
		head, byID := sqlstore.Hints(head)
		q := filtered{head: expand(head, t), headByID: expand(byID, t), binds: binds}
		for part := range strings.SplitSeq(tail, "?") {
			q.tail = append(q.tail, expand(part, t))
		}
		return q
	}
	l := func(text string, width int) listed {
		head, tail, _ := strings.Cut(strings.TrimSpace(text), "{list}")
		head, binds := number(head, 0)
		return listed{head: expand(head, t), tail: expand(tail, t), binds: binds, width: width}
	}
	return statements{
		readCommitted: x(readCommittedSQL), serial: serialSQL, role: x(roleSQL),
		poll: x(pollSQL), pending: x(pendingSQL), claim: x(claimSQL), free: x(freeSQL), own: x(ownSQL),
		fence: x(fenceSQL), extend: x(extendSQL), release: x(releaseSQL),
		insert: x(insertSQL), schedule: x(scheduleSQL), cancel: x(cancelSQL),
		dueScheduled: x(dueScheduledSQL), surface: x(surfaceSQL), surfacedTwice: x(surfacedTwiceSQL), deleteParked: x(deleteParkedSQL),
		chooseReady: x(chooseReadySQL), chooseExcept: f(chooseExceptSQL), ready: f(readySQL),
		dueHeads: f(dueHeadsSQL), shelfHeads: x(shelfHeadsSQL), dueHeld: x(dueHeldSQL + strings.Repeat("\nUNION ALL"+dueHeldSQL, heldKeys-1)),
		settle:       x(settleSQL),
		archiveReady: x(archiveReadySQL), archiveParked: x(archiveParkedSQL), fail: x(failSQL), failParked: x(failParkedSQL), hold: x(holdSQL),
		expireReady: x(expireReadySQL), expireParked: x(expireParkedSQL),
		deleteReady: x(deleteReadySQL), demote: x(demoteSQL), promote: x(promoteSQL),
		stats: x(statsSQL), lockLane: x(lockLaneSQL),
		edit:           x(editSQL),
		requeueWaiting: x(requeueWaitingSQL), requeueUnplaced: x(requeueUnplacedSQL),
		requeueKeyless: x(requeueKeylessSQL), requeueKeyed: x(requeueKeyedSQL), discard: x(discardSQL), discardReady: x(discardReadySQL),
		clock: x(clockSQL), replay: x(replaySQL), choosePurge: x(choosePurgeSQL), purge: x(purgeSQL),
		purgeDue: x(purgeDueSQL), claimPurge: x(claimPurgeSQL), purgeable: x(purgeableSQL),
		record: x(recordSQL), recorded: x(recordedSQL), choosePurgeInbox: x(choosePurgeInboxSQL), purgeInbox: x(purgeInboxSQL),
		beforeRecords: beforeRecordsSQL, undoRecords: undoRecordsSQL, recordedAll: l(recordedAllSQL, 1),
		verify: l(verifySQL, 1), recordAfter: l(recordAfterSQL, 1),
		beginRevision: x(beginRevisionSQL), raiseRevision: x(raiseRevisionSQL), lastRevision: x(lastRevisionSQL), revise: x(reviseSQL),
		revisions:     l(revisionsSQL, 1),
		beginProgress: x(beginProgressSQL), lastProgress: x(lastProgressSQL), setProgress: x(setProgressSQL), progress: x(progressSQL),
		writeAudit: x(writeAuditSQL), audit: x(auditSQL),
		viewLanes: x(viewLanesSQL), viewDone: x(viewDoneSQL), viewReasons: x(viewReasonsSQL), viewMessage: x(viewMessageSQL),
		waitingLanes: x(waitingLanesSQL), laneWaits: x(laneWaitsSQL), firstWaits: x(firstWaitsSQL),
		readyHeaders: x(viewHeaders + ofReady), parkedHeaders: x(viewHeaders + ofParked), doneHeaders: x(viewHeaders + ofDone),
		readyPayload: x(viewPayload + ofReady), parkedPayload: x(viewPayload + ofParked), donePayload: x(viewPayload + ofDone),
		announce: x(announceSQL), withdraw: x(withdrawSQL), lockExpired: x(lockExpiredSQL), relays: x(relaysSQL),
		report: x(reportSQL), deleteReport: x(deleteReportSQL), oldReports: x(oldReportsSQL), reports: x(reportsSQL),
		entries: x(entriesSQL), addEntry: x(addEntrySQL), lockEntry: x(lockEntrySQL), setEntry: x(setEntrySQL), deleteEntry: x(deleteEntrySQL),
		swapAll: x(swapAllSQL),
		shelves: x(shelvesSQL), shelved: x(shelvedSQL),
		highestSeq: x(highestSeqSQL), highestParked: x(highestPos + "{parked}"), highestDone: x(highestPos + "{done}"), highestAudit: x(highestPos + "{audit}"),
		identities: x(identitiesSQL), policies: x(policiesSQL), foreignKeys: x(foreignKeysSQL), neighbors: x(neighborsSQL),
		condition: x(conditionSQL), step: x(stepSQL), restoreLanes: x(restoreLanesSQL),
		schema: schemaSQL, columns: x(columnsSQL), synonyms: x(synonymsSQL), ownSynonyms: x(ownSynonymsSQL),
		unlogged: x(unloggedSQL), forced: forcedSQL,
		id: x(idSQL), setID: x(setIDSQL), restoreID: x(restoreIDSQL),
		session: x(sessionSQL), tables: x(tablesSQL), indexes: x(indexesSQL), meta: x(metaSQL), lanes: x(lanesSQL),
		parked: f(parkedSQL), requeueLanes: f(requeueLanesSQL), discardLanes: f(discardLanesSQL), findReady: f(findReadySQL),
		chooseRequeue: f(chooseRequeueSQL), chooseDiscard: f(chooseDiscardSQL), chooseReplay: f(chooseReplaySQL),
		readParked: l(readParkedSQL, 1), keysOfReady: l(keysOfReadySQL, 1), keysOfParked: l(keysOfParkedSQL, 1),
		lockScheduled: l(lockScheduledSQL, 1), lockPurge: l(lockPurgeSQL, 1), lockPurgeInbox: l(lockPurgeInboxSQL, 2),
	}
}

// number numbers the binds in text from n + 1 and returns the new total. It runs before
// names are filled in, because a name may contain a question mark.
func number(text string, n int) (string, int) {
	first, rest, _ := strings.Cut(text, "?")
	if len(first) == len(text) {
		return text, n
	}
	var b strings.Builder
	b.WriteString(first)
	for part := range strings.SplitSeq(rest, "?") {
		n++
		b.WriteString(":" + strconv.Itoa(n) + part)
	}
	return b.String(), n
}

// expand fills names into a text, and keeps a write from running in parallel.
func expand(text string, t dialect.Tables) string {
	if m := writes.FindStringSubmatch(text); m != nil {
		text = m[1] + " /*+ DISABLE_PARALLEL_DML " + m[2] + "*/ " + text[len(m[0]):]
	}
	text = intervals.ReplaceAllString(text, `(EXTRACT(DAY FROM ($1)) * 86400000000 + EXTRACT(HOUR FROM ($1)) * 3600000000`+
		` + EXTRACT(MINUTE FROM ($1)) * 60000000 + TRUNC(EXTRACT(SECOND FROM ($1)) * 1000000))`)
	// An unqualified index is created in the session's schema, not in its table's.
	text = strings.ReplaceAll(text, "{index:", sqlstore.SchemaPlaceholder(t)+"{name:")
	return dialect.Expand(text, t, quote)
}

var (
	intervals = regexp.MustCompile(`\{micros ([^{}]+)\}`)
	// writes finds a write's keyword and its hints. A statement has only one comment with hints.
	writes = regexp.MustCompile(`^\s*(INSERT|UPDATE|DELETE) (?:/\*\+ ([^*]*)\*/ )?`)
)

package sqlite_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

var all = dialect.Filter{All: true}

// Unlike on other engines, an overdue scheduled message counts as the oldest.
func TestStatsCountOverdueScheduled(t *testing.T) {
	f := fresh(t, 1)
	aged := f.Stopwatch()
	m := f.message("a")
	m.Delay = time.Hour
	f.Insert(m)
	f.Exec(`UPDATE {parked} SET available_at = available_at - 2 * 3600000000`)
	stats, err := f.Store.Stats(f.Context(), f.DB, 10)
	f.OK(err)
	aged("the age of the oldest message", stats.OldestReady, time.Hour)
}

// A filter selects nothing if it has a field that only another table's rows have. Other engines ignore the field.
func TestFilterOfAnotherTable(t *testing.T) {
	f := fresh(t, 1)
	f.Insert(f.messages("a", "b")...)
	f.Settle(f.Claim(0, owner), dialect.Settlement{Archive: true, Published: at(1), Failed: []dialect.Failure{dead(at(2)[0])}})
	before, ofDone, ofParked := f.State(), dialect.Filter{All: true, DoneBefore: time.Hour}, dialect.Filter{All: true, States: []string{dialect.Dead}}
	f.Is("listed", fmt.Sprint(f.Store.Parked(f.Context(), f.DB, ofDone, 0, 10)), "[] <nil>")
	f.Is("discarded", f.Discard(ofDone, 10), 0)
	f.Is("replayed", fmt.Sprint(f.Store.Replay(f.Context(), f.DB, ofParked, nil, 10)), "0 <nil> <nil>")
	f.Is("state", f.State(), before)
}

// TestPurgeInBatches purges more rows than one transaction deletes.
func TestPurgeInBatches(t *testing.T) {
	f := fresh(t, 1)
	const insert = `INSERT INTO {done} (lane, seq, id, topic, type, content_type, headers, created_at, replay, attempts, outcome, done_at)
		WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1700)
		SELECT 0, i, randomblob(16), 't', 'y', 'c', '{}', 0, 0, 1, 'published',
			CAST(unixepoch('subsec') * 1000 AS INTEGER) * 1000 - i * 3600000000 - 60000000 FROM n`
	f.Exec(insert)
	purge := func(olderThan time.Duration, limit int) int {
		t.Helper()
		n, err := f.Store.Purge(f.Context(), f.DB, olderThan, limit)
		f.OK(err)
		return n
	}
	f.Is("none is that old", purge(1701*time.Hour, 10000), 0)
	f.Is("limited", purge(1600*time.Hour, 30), 30)
	f.Is("the oldest went", f.one(`SELECT count(*), max(seq) FROM {done}`), "1670 1670")
	f.Is("in batches", purge(1000*time.Hour, 600), 600)
	f.Is("the rest of that age", purge(1000*time.Hour, 10000), 71)
	f.Is("all", purge(0, 10000), 999)
	f.Is("left", f.Count(`SELECT count(*) FROM {done}`), 0)
}

// Another relay claims the purge between the check and the write.
func TestClaimPurgeOvertaken(t *testing.T) {
	f := fresh(t, 1)
	another := bind(t, f.Tables)
	late, err := f.Store.ClaimPurge(f.Context(), &hook{DB: f.DB, before: func() {
		ok, err := another.ClaimPurge(f.Context(), f.DB, time.Hour)
		f.OK(err)
		f.Is("the first", ok, true)
	}}, time.Hour)
	f.OK(err)
	f.Is("the second", late, false)
}

package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// counted counts the transactions of a pool.
type counted struct {
	*sql.DB
	begun atomic.Int64
}

func (c *counted) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	c.begun.Add(1)
	return c.DB.BeginTx(ctx, opts)
}

// outcome is the result of a fenced call.
type outcome struct {
	ok  bool
	err error
}

// settleWhileHeld queues settlements for the write lock, and returns their results and the
// number of transactions used.
func settleWhileHeld(e *env, db *counted, calls ...func() (bool, error)) (outcomes []outcome, transactions int64) {
	e.Helper()
	release := sqlite.Hold(e.store)
	results := make([]chan outcome, len(calls))
	for i, call := range calls {
		results[i] = make(chan outcome, 1)
		go func() {
			ok, err := call()
			results[i] <- outcome{ok, err}
		}()
	}
	await.True(e, "the settlements to queue", func() bool { return sqlite.Waiting(e.store) == len(calls) })
	db.begun.Store(0)
	release()
	for _, r := range results {
		outcomes = append(outcomes, <-r)
	}
	return outcomes, db.begun.Load()
}

// Queued settlements share one transaction, but each has its own fence.
func TestSettleTogether(t *testing.T) {
	e := fresh(t, 4)
	db := &counted{DB: e.db}
	var calls []func() (bool, error)
	for lane := range 4 {
		e.insert(e.messageIn(lane), e.messageIn(lane))
		lease := e.claim(lane)
		if lane == 2 {
			lease.Epoch-- // lost
		}
		calls = append(calls, func() (bool, error) {
			return e.store.Settle(e.ctx, db, lease, time.Minute, dialect.Settlement{
				Archive: lane == 1, Published: []dialect.Ref{e.ready(lane)[0].Ref()},
			})
		})
	}
	outcomes, transactions := settleWhileHeld(e, db, calls...)
	e.equal(outcomes, []outcome{{true, nil}, {true, nil}, {false, nil}, {true, nil}}, "outcomes")
	e.equal(transactions, int64(1), "transactions")
	for lane, left := range []int{1, 1, 2, 1} {
		e.equal(len(e.ready(lane)), left, "ready rows of the lane")
	}
	e.equal(len(e.rows(`SELECT id FROM {done}`)), 1, "archived")
}

// A failed or cancelled settlement does not affect the others.
func TestSettleTogetherFails(t *testing.T) {
	e := fresh(t, 4)
	db := &counted{DB: e.db}
	e.exec(`DROP TABLE {done}`)
	gone, giveUp := context.WithCancel(e.ctx)
	var calls []func() (bool, error)
	for lane := range 4 {
		e.insert(e.messageIn(lane))
		lease, row := e.claim(lane), e.ready(lane)[0].Ref()
		ctx := e.ctx
		if lane == 3 {
			ctx = gone
		}
		calls = append(calls, func() (bool, error) {
			return e.store.Settle(ctx, db, lease, time.Minute, dialect.Settlement{Archive: lane == 1, Published: []dialect.Ref{row}})
		})
	}
	outcomes, transactions := settleWhileHeld(e, db, calls[:3]...)
	if outcomes[1].ok || outcomes[1].err == nil {
		t.Errorf("the settlement without an archive returned %+v, want an error", outcomes[1])
	}
	e.equal([]outcome{outcomes[0], outcomes[2]}, []outcome{{true, nil}, {true, nil}}, "the others")
	e.equal(transactions, int64(4), "together, then each by itself")
	for lane, left := range []int{0, 1, 0, 1} {
		e.equal(len(e.ready(lane)), left, "ready rows of the lane")
	}

	release := sqlite.Hold(e.store)
	left := make(chan outcome, 1)
	go func() {
		ok, err := calls[3]()
		left <- outcome{ok, err}
	}()
	await.True(e, "the settlements to queue", func() bool { return sqlite.Waiting(e.store) == 1 })
	giveUp()
	if o := <-left; o.ok || !errors.Is(o.err, context.Canceled) {
		t.Errorf("the cancelled settlement returned %+v, want context.Canceled", o)
	}
	e.equal(sqlite.Waiting(e.store), 0, "waiting")
	release()
	e.equal(len(e.ready(3)), 1, "ready rows of the cancelled settlement")
}

// Batches of a thousand are settled together, unless they are archived.
func TestSettleLargeBatches(t *testing.T) {
	for _, archive := range []bool{false, true} {
		t.Run(fmt.Sprintf("archive=%t", archive), func(t *testing.T) {
			e := fresh(t, 5)
			db := &counted{DB: e.db}
			var calls []func() (bool, error)
			var want []outcome
			for lane := range 5 {
				var messages []dialect.Message
				for range 1000 {
					messages = append(messages, e.messageIn(lane))
				}
				e.insert(messages...)
				rows, err := e.store.Ready(e.ctx, e.db, lane, 0, dialect.Limit{Rows: 1000})
				e.must(err)
				s := dialect.Settlement{Archive: archive, Published: storetest.RefsOf(rows)}
				lease := e.claim(lane)
				calls = append(calls, func() (bool, error) { return e.store.Settle(e.ctx, db, lease, time.Minute, s) })
				want = append(want, outcome{true, nil})
			}
			outcomes, transactions := settleWhileHeld(e, db, calls...)
			e.equal(outcomes, want, "outcomes")
			e.equal(transactions, map[bool]int64{false: 2, true: 5}[archive], "transactions")
			e.equal(e.one(`SELECT count(*) FROM {ready}`), "0", "left")
		})
	}
}

// A message is not settled if it has moved to another seq within the range, even though its id is the same.
func TestSettleRangeKnowsPlaces(t *testing.T) {
	e := fresh(t, 4)
	e.insert(e.messageIn(0), e.messageIn(1), e.messageIn(0))
	lease := e.claim(0)
	read := storetest.RefsOf(e.ready(0))
	e.exec(`DELETE FROM {ready} WHERE seq = 2`)
	e.exec(`UPDATE {ready} SET seq = 2 WHERE seq = 3`)
	e.settle(lease, dialect.Settlement{Published: read})
	e.equal(e.rows(`SELECT seq FROM {ready}`), []string{"2"}, "what is left")
}

// Settling a whole read must not remove other messages that have since taken the same seqs, as after a restore.
func TestSettleWholeRead(t *testing.T) {
	for name, c := range map[string]struct {
		change string
		left   []string
	}{
		"new messages": {`UPDATE {ready} SET id = randomblob(16) WHERE seq > 2`, []string{"3", "4"}},
		"the last one enqueued again": {
			`UPDATE {ready} SET id = iif(seq = 3, randomblob(16), id), created_at = created_at + 1000 WHERE seq > 2`, []string{"3"},
		},
		"a row in a gap": {`INSERT INTO {ready} (seq, lane, id, topic, type) VALUES (2, 0, randomblob(16), 't', 't')`, []string{"2"}},
	} {
		t.Run(name, func(t *testing.T) {
			e := fresh(t, 1)
			e.insert(e.messages("a", "b", "c", "d")...)
			e.exec(`DELETE FROM {ready} WHERE seq = 2`)
			lease, read := e.claim(0), storetest.RefsOf(e.ready(0))
			e.exec(c.change)
			e.settle(lease, dialect.Settlement{Archive: true, Published: read})
			e.equal(e.rows(`SELECT seq FROM {ready}`), c.left, "what is left")
		})
	}
}

// Messages in the range that the settlement does not name must stay, even one whose id is all zeros.
func TestSettleRangeLeavesOthers(t *testing.T) {
	for _, zero := range []bool{false, true} {
		t.Run(fmt.Sprintf("zero=%t", zero), func(t *testing.T) {
			e := fresh(t, 1)
			e.insert(e.messages("a", "b", "c", "d")...)
			lease := e.claim(0)
			read := storetest.RefsOf(e.ready(0))
			if zero {
				e.exec(`UPDATE {ready} SET id = zeroblob(16) WHERE seq = 2`)
				e.exec(`DELETE FROM {ready} WHERE seq = 3`) // the range now has as many rows as the settlement names
			}
			e.settle(lease, dialect.Settlement{Archive: true, Published: []dialect.Ref{read[3], read[0], read[2]}})
			e.equal(e.rows(`SELECT seq FROM {ready}`), []string{"2"}, "what is left")
		})
	}
}

// Rows far apart are settled, and so is one with the zero id.
func TestSettleNoRange(t *testing.T) {
	e := fresh(t, 1)
	e.insert(e.messages("a", "b", "c")...)
	e.exec(`UPDATE {ready} SET seq = 1 << 40 WHERE seq = 2`)
	e.exec(`UPDATE {ready} SET id = zeroblob(16) WHERE seq = 3`)
	lease := e.claim(0)
	read := storetest.RefsOf(e.ready(0))
	e.settle(lease, dialect.Settlement{Published: []dialect.Ref{read[1]}})
	e.equal(e.rows(`SELECT seq FROM {ready}`), []string{"1", fmt.Sprint(1 << 40)}, "without the zero id")
	e.settle(lease, dialect.Settlement{Published: []dialect.Ref{read[0], read[2]}})
	e.equal(e.one(`SELECT count(*) FROM {ready}`), "0", "left")
}

func TestSettleMoves(t *testing.T) {
	for _, archive := range []bool{false, true} {
		e := fresh(t, 1)
		e.insert(e.messages("a", "a", "b", "", "c", "c", "c")...)
		lease := e.claim(0)
		e.settle(lease, dialect.Settlement{
			Archive: archive, Published: e.at(1, 4), Hold: e.at(7, 6),
			Failed: []dialect.Failure{
				{Ref: e.at(5)[0], Attempts: 3, Delay: time.Hour, Blocking: true, Reason: `<"ünï" & '\u0000'>`},
				{Ref: e.at(3)[0], Attempts: 9, Dead: true, Delay: time.Hour, Blocking: true, Reason: "dead"},
			},
		})
		e.equal(payloads(e.ready(0)), []string{"a/2"}, "ready")
		parked, err := e.store.Parked(e.ctx, e.db, dialect.Filter{All: true}, 0, 10)
		e.must(err)
		var got []string
		for _, p := range parked {
			got = append(got, fmt.Sprintf("%s %s %t %d %d %t %s", p.Payload, p.State, p.Blocking, p.Attempts, p.Seq, p.DueIn.Valid, p.Reason))
			if p.ParkedAt.Before(p.CreatedAt) || p.ParkedAt.Location() != time.UTC {
				t.Errorf("parked at %v, want a time in UTC after its creation at %v", p.ParkedAt, p.CreatedAt)
			}
			if d := p.DueIn.V; p.DueIn.Valid && (d > time.Hour || d < 59*time.Minute) {
				t.Errorf("due in %v, want about an hour", d)
			}
		}
		e.equal(got, []string{
			"b/3 dead true 9 3 false dead",
			`c/5 retry true 3 5 true <"ünï" & '\u0000'>`,
			"c/6 held false 0 6 false ",
			"c/7 held false 0 7 false ",
		}, "parked, failed before held, in order")
		done := []string{"a/1 1 1 published", "/4 4 1 published"}
		if !archive {
			done = nil
		}
		const doneRows = `SELECT CAST(payload AS TEXT), seq, attempts, outcome FROM {done} ORDER BY pos`
		e.equal(e.rows(doneRows), done, "done")

		e.due()
		e.settle(lease, dialect.Settlement{Archive: archive, PublishedParked: storetest.RefsOf(e.dueRows(0)[:1])})
		if archive {
			done = append(done, "c/5 5 4 published")
		}
		e.equal(e.rows(doneRows), done, "done, counting the failed attempts and the last")
		e.equal(e.parkedRows(), []string{"c/6 retry blocking 0", "c/7 held - 0", "b/3 dead blocking 9"}, "promoted")
		rows := e.dueRows(0)
		e.equal(payloads(rows), []string{"c/6", "c/7"}, "due at once")
		// Settling all rows of a key unblocks it.
		e.settle(lease, dialect.Settlement{Archive: archive, PublishedParked: storetest.RefsOf(rows)})
		e.equal(e.parkedRows(), []string{"b/3 dead blocking 9"}, "left")
	}
}

// One settlement holds a row and makes its key's head dead without blocking. The held row must become the head.
func TestSettlePromotes(t *testing.T) {
	e := fresh(t, 1)
	e.insert(e.messages("a", "a")...)
	e.settle(e.claim(0), dialect.Settlement{Failed: []dialect.Failure{{Ref: e.at(1)[0], Dead: true, Attempts: 1}}, Hold: e.at(2)})
	e.equal(e.parkedRows(), []string{"a/1 dead - 1", "a/2 retry blocking 0"}, "parked")
	e.equal(payloads(e.dueRows(0)), []string{"a/2"}, "due at once")
}

// TestRequeuedWhileInFlight requeues a non-blocking dead message while a newer one of its key
// is in flight and fails.
func TestRequeuedWhileInFlight(t *testing.T) {
	e := fresh(t, 1)
	e.insert(e.messages("a", "a", "a", "a")...)
	lease := e.claim(0)
	e.settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: e.at(1)[0], Dead: true, Attempts: 1}}})
	e.equal(e.ready(0)[0].Blocked, false, "the key is blocked")
	e.equal(e.requeue(all, 10), 1, "requeued")
	e.settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(e.at(2)[0])}, Hold: e.at(3)})
	e.equal(e.parkedRows(), []string{"a/1 retry blocking 0", "a/2 held - 1", "a/3 held - 0"}, "one head")
	e.equal(payloads(e.dueRows(0)), []string{"a/1", "a/2", "a/3"}, "in order")

	// If the second row becomes dead, it blocks the later rows.
	e.settle(lease, dialect.Settlement{FailedParked: []dialect.Failure{dead(e.dueRows(0)[1].Ref())}})
	e.equal(e.parkedRows(), []string{"a/1 retry blocking 0", "a/2 dead blocking 1", "a/3 held - 0"}, "two that block")
	e.equal(payloads(e.dueRows(0)), []string{"a/1"}, "due, but not what is behind the dead one")
	e.settle(lease, dialect.Settlement{PublishedParked: storetest.RefsOf(e.dueRows(0))})
	e.equal(len(e.dueRows(0)), 0, "due")
	e.equal(e.ready(0)[0].Blocked, true, "blocked by the dead one")
}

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
func settleWhileHeld(f *fixture, db *counted, calls ...func() (bool, error)) (outcomes []outcome, transactions int64) {
	f.Helper()
	release := sqlite.Hold(f.Store)
	results := make([]chan outcome, len(calls))
	for i, call := range calls {
		results[i] = make(chan outcome, 1)
		go func() {
			ok, err := call()
			results[i] <- outcome{ok, err}
		}()
	}
	await.True(f, "the settlements to queue", func() bool { return sqlite.Waiting(f.Store) == len(calls) })
	db.begun.Store(0)
	release()
	for _, r := range results {
		outcomes = append(outcomes, <-r)
	}
	return outcomes, db.begun.Load()
}

// Queued settlements share one transaction, but each has its own fence.
func TestSettleTogether(t *testing.T) {
	f := fresh(t, 4)
	db := &counted{DB: f.DB}
	var calls []func() (bool, error)
	for lane := range 4 {
		f.Insert(f.messageIn(lane), f.messageIn(lane))
		lease := f.Claim(lane, owner)
		if lane == 2 {
			lease.Epoch-- // lost
		}
		calls = append(calls, func() (bool, error) {
			return f.Store.Settle(f.Context(), db, lease, time.Minute, dialect.Settlement{
				Archive: lane == 1, Published: []dialect.Ref{f.ready(lane)[0].Ref()},
			})
		})
	}
	outcomes, transactions := settleWhileHeld(f, db, calls...)
	f.Is("outcomes", outcomes, []outcome{{true, nil}, {true, nil}, {false, nil}, {true, nil}})
	f.Is("transactions", transactions, 1)
	for lane, left := range []int{1, 1, 2, 1} {
		f.Is("ready rows of the lane", len(f.ready(lane)), left)
	}
	f.Is("archived", len(f.List(`SELECT id FROM {done}`)), 1)
}

// A failed or cancelled settlement does not affect the others.
func TestSettleTogetherFails(t *testing.T) {
	f := fresh(t, 4)
	db := &counted{DB: f.DB}
	f.Exec(`DROP TABLE {done}`)
	gone, giveUp := context.WithCancel(f.Context())
	var calls []func() (bool, error)
	for lane := range 4 {
		f.Insert(f.messageIn(lane))
		lease, row := f.Claim(lane, owner), f.ready(lane)[0].Ref()
		ctx := f.Context()
		if lane == 3 {
			ctx = gone
		}
		calls = append(calls, func() (bool, error) {
			return f.Store.Settle(ctx, db, lease, time.Minute, dialect.Settlement{Archive: lane == 1, Published: []dialect.Ref{row}})
		})
	}
	outcomes, transactions := settleWhileHeld(f, db, calls[:3]...)
	if outcomes[1].ok || outcomes[1].err == nil {
		t.Errorf("the settlement without an archive returned %+v, want an error", outcomes[1])
	}
	f.Is("the others", []outcome{outcomes[0], outcomes[2]}, []outcome{{true, nil}, {true, nil}})
	f.Is("together, then each by itself", transactions, 4)
	for lane, left := range []int{0, 1, 0, 1} {
		f.Is("ready rows of the lane", len(f.ready(lane)), left)
	}

	release := sqlite.Hold(f.Store)
	left := make(chan outcome, 1)
	go func() {
		ok, err := calls[3]()
		left <- outcome{ok, err}
	}()
	await.True(f, "the settlements to queue", func() bool { return sqlite.Waiting(f.Store) == 1 })
	giveUp()
	if o := <-left; o.ok || !errors.Is(o.err, context.Canceled) {
		t.Errorf("the cancelled settlement returned %+v, want context.Canceled", o)
	}
	f.Is("waiting", sqlite.Waiting(f.Store), 0)
	release()
	f.Is("ready rows of the cancelled settlement", len(f.ready(3)), 1)
}

// Batches of a thousand are settled together, unless they are archived.
func TestSettleLargeBatches(t *testing.T) {
	for _, archive := range []bool{false, true} {
		t.Run(fmt.Sprintf("archive=%t", archive), func(t *testing.T) {
			f := fresh(t, 5)
			db := &counted{DB: f.DB}
			var calls []func() (bool, error)
			var want []outcome
			for lane := range 5 {
				var messages []dialect.Message
				for range 1000 {
					messages = append(messages, f.messageIn(lane))
				}
				f.Insert(messages...)
				rows, err := f.Store.Ready(f.Context(), f.DB, lane, 0, dialect.Limit{Rows: 1000})
				f.OK(err)
				s := dialect.Settlement{Archive: archive, Published: storetest.RefsOf(rows)}
				lease := f.Claim(lane, owner)
				calls = append(calls, func() (bool, error) { return f.Store.Settle(f.Context(), db, lease, time.Minute, s) })
				want = append(want, outcome{true, nil})
			}
			outcomes, transactions := settleWhileHeld(f, db, calls...)
			f.Is("outcomes", outcomes, want)
			f.Is("transactions", transactions, map[bool]int64{false: 2, true: 5}[archive])
			f.Is("left", f.one(`SELECT count(*) FROM {ready}`), "0")
		})
	}
}

// A message is not settled if it has moved to another seq within the range, even though its id is the same.
func TestSettleRangeKnowsPlaces(t *testing.T) {
	f := fresh(t, 4)
	f.Insert(f.messageIn(0), f.messageIn(1), f.messageIn(0))
	lease := f.Claim(0, owner)
	read := storetest.RefsOf(f.ready(0))
	f.Exec(`DELETE FROM {ready} WHERE seq = 2`)
	f.Exec(`UPDATE {ready} SET seq = 2 WHERE seq = 3`)
	f.Settle(lease, dialect.Settlement{Published: read})
	f.Is("what is left", f.List(`SELECT seq FROM {ready}`), []string{"2"})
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
			f := fresh(t, 1)
			f.Insert(f.messages("a", "b", "c", "d")...)
			f.Exec(`DELETE FROM {ready} WHERE seq = 2`)
			lease, read := f.Claim(0, owner), storetest.RefsOf(f.ready(0))
			f.Exec(c.change)
			f.Settle(lease, dialect.Settlement{Archive: true, Published: read})
			f.Is("what is left", f.List(`SELECT seq FROM {ready}`), c.left)
		})
	}
}

// Messages in the range that the settlement does not name must stay, even one whose id is all zeros.
func TestSettleRangeLeavesOthers(t *testing.T) {
	for _, zero := range []bool{false, true} {
		t.Run(fmt.Sprintf("zero=%t", zero), func(t *testing.T) {
			f := fresh(t, 1)
			f.Insert(f.messages("a", "b", "c", "d")...)
			lease := f.Claim(0, owner)
			read := storetest.RefsOf(f.ready(0))
			if zero {
				f.Exec(`UPDATE {ready} SET id = zeroblob(16) WHERE seq = 2`)
				f.Exec(`DELETE FROM {ready} WHERE seq = 3`) // the range now has as many rows as the settlement names
			}
			f.Settle(lease, dialect.Settlement{Archive: true, Published: []dialect.Ref{read[3], read[0], read[2]}})
			f.Is("what is left", f.List(`SELECT seq FROM {ready}`), []string{"2"})
		})
	}
}

// Rows far apart are settled, and so is one with the zero id.
func TestSettleNoRange(t *testing.T) {
	f := fresh(t, 1)
	f.Insert(f.messages("a", "b", "c")...)
	f.Exec(`UPDATE {ready} SET seq = 1 << 40 WHERE seq = 2`)
	f.Exec(`UPDATE {ready} SET id = zeroblob(16) WHERE seq = 3`)
	lease := f.Claim(0, owner)
	read := storetest.RefsOf(f.ready(0))
	f.Settle(lease, dialect.Settlement{Published: []dialect.Ref{read[1]}})
	f.Is("without the zero id", f.List(`SELECT seq FROM {ready}`), []string{"1", fmt.Sprint(1 << 40)})
	f.Settle(lease, dialect.Settlement{Published: []dialect.Ref{read[0], read[2]}})
	f.Is("left", f.one(`SELECT count(*) FROM {ready}`), "0")
}

package integration_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestOutdatedPoll checks that a stale poll is repeated in a transaction. Outside one, it may
// have reached a replica that has not seen the claim.
func TestOutdatedPoll(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun(storetest.Key(0), 1)
		db := f.single()
		poll := func() (transactions int64) {
			return f.transactionsOf(db, func() {
				lanes, err := f.Store.Poll(t.Context(), db, "me", 10)
				f.OK(err)
				f.Is("lanes", len(lanes), 1)
			})
		}
		f.Claim(1, "me")
		f.Is("transactions of the first poll", poll(), int64(1))
		if until := peek.Field[atomic.Int64](f.Store, "polled.until"); until.Load() != 0 {
			until.Add(int64(time.Hour)) // the poll's hint must outlast a slow machine
		}
		f.Is("transactions soon after", poll(), int64(0))
		f.Exec(`UPDATE {lane} SET epoch = 0 WHERE lane = 1`)
		f.Is("transactions for a lane as it was before the claim", poll(), int64(1))
	})
}

// TestLaneBeyond reads a lane that the store was not bound with. A poll can return one after
// lanes were added.
func TestLaneBeyond(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		rows, err := f.Store.Ready(t.Context(), f.DB, dialect.MaxLanes-1, 0, dialect.Limit{Rows: 10})
		f.OK(err)
		f.Is("rows", len(rows), 0)
	})
}

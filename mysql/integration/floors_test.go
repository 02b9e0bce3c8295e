package integration_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestHorizon(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(t *testing.T, f *fixture) {
		horizon := func(floor int64) dialect.Horizon { return enginetest.Horizon(&f.Fixture, enginetest.Floors(floor)) }
		above := func(floor int64) []int { return enginetest.LanesAbove(&f.Fixture, floor) }
		oldest := func(what string, floor, want int64) {
			t.Helper()
			f.Is("oldest "+what, horizon(floor).Oldest, want)
		}
		h := horizon(0)
		f.Is("newest of an empty outbox", h.Newest, int64(0))
		f.Is("oldest of an empty outbox", h.Oldest, int64(0))
		key := storetest.Key(1)
		f.InsertRun(key, 3)
		first := f.Seq(key + ".1")
		h = horizon(0)
		f.Is("newest, oldest", []int64{h.Newest, h.Oldest}, []int64{first + 2, first})
		oldest("above the first", first, first+1)
		f.Is("lanes above nothing", above(0), []int{1})
		f.Is("lanes above the first", above(first), []int{1})
		f.Is("lanes above all", above(first+2), []int(nil))

		// An uncommitted row limits the horizon. A rolled-back row does not, but its seq stays used.
		late, lane2 := f.Begin(), storetest.Message("late", "")
		lane2.Lane = 2
		f.OK(f.Store.Insert(t.Context(), late, []dialect.Message{lane2}))
		f.Insert(storetest.Message("newer", ""))
		h = horizon(first + 2)
		f.Is("newest, oldest with an open producer", []int64{h.Newest, h.Oldest}, []int64{first + 4, first + 3})
		f.Is("lanes with an open producer", above(first+2), []int{1})
		f.OK(late.Rollback())
		oldest("after its rollback", first+2, first+4)

		// An insert that waits on a duplicate id is only in the primary index.
		other, waits := f.Begin(), f.Begin()
		twin, rest := storetest.Message("twin", ""), storetest.Message("rest", "")
		twin.Lane, rest.Lane = 3, 3
		f.OK(f.Store.Insert(t.Context(), other, []dialect.Message{twin}))
		twin.Lane = 2
		done := storetest.Go(func() error {
			return f.Store.Insert(context.WithoutCancel(t.Context()), waits, []dialect.Message{twin, rest})
		})
		f.blocked(1)
		before := horizon(first + 5).Oldest
		f.Is("oldest while an insert waits", before, first+6)
		f.OK(other.Rollback())
		f.OK(<-done)
		f.OK(waits.Commit())
		f.Is("seq of the insert that waited", f.Seq("twin"), before)

		// An uncommitted delete may roll back.
		deleting := f.Lock(`DELETE FROM {ready}`)
		oldest("with a deletion", 0, first)
		f.OK(deleting.Rollback())
		f.Exec(`DELETE FROM {ready}`)
		oldest("of all deleted", 0, 0)
		f.Is("newest of all deleted", horizon(0).Newest, first+7)

		// An insert may wait indefinitely before it writes its row, so reads must not use a floor.
		h = horizon(0)
		f.Is("sure", h.Sure, false)
		f.Is("the horizon lags by at least a minute", h.Begun-h.Running >= time.Minute.Microseconds(), true)
	})
}

// TestReadAboveManyRows checks that a read depends neither on other lanes nor on the previous
// read.
func TestReadAboveManyRows(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		read := func(lane int, after int64, rows int) []dialect.Row {
			return f.Ready(lane, after, dialect.Limit{Rows: rows})
		}
		for _, n := range []int{0, 249, 250, 1500} {
			f.Clear()
			f.fill(2, n)
			for i := range 3 {
				m := storetest.Message(fmt.Sprint("x", i), "")
				m.Lane = 3
				f.Insert(m)
			}
			f.fill(1, n/2)
			for range 3 {
				f.Is(fmt.Sprint("fewer rows than the limit, behind ", n), storetest.Topics(read(3, 0, 10)), []string{"x0", "x1", "x2"})
			}
			for range 3 {
				f.Is(fmt.Sprint("as many rows as the limit, behind ", n), storetest.Topics(read(3, 0, 2)), []string{"x0", "x1"})
			}
			first := read(3, 0, 1)[0].Seq
			f.Is("above the first", storetest.Topics(read(3, first, 10)), []string{"x1", "x2"})
			f.Is("another lane", len(read(2, 0, 5000)), n)
			f.Is("an empty lane", len(read(0, 0, 10)), 0)
			f.Exec(`DELETE FROM {ready}`)
			for lane := range lanes {
				f.Is("nothing", len(read(lane, 0, 10)), 0)
			}
		}
	})
}

// TestPollAboveManyRows checks that a poll does not stop at the first rows above the floor.
func TestPollAboveManyRows(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, n := range []int{248, 249, 250, 1500} {
			f.Clear()
			f.fill(2, n)
			lane3 := storetest.Message("x", "")
			lane3.Lane = 3
			f.Insert(lane3)
			lanes, err := f.Store.(dialect.Sweeper).PollAbove(t.Context(), f.DB, "me", enginetest.Floors(1), 10)
			f.OK(err)
			f.Is(fmt.Sprint("lanes with ", n), lanes, []dialect.Candidate{{Lane: 2}, {Lane: 3}})
		}
	})
}

// fill makes n ready messages in a lane.
func (f *fixture) fill(lane, n int) {
	f.Helper()
	f.Exec(`INSERT INTO {ready} (lane, id, topic, type)
		WITH RECURSIVE digit (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM digit WHERE n < 63)
		SELECT ?, UNHEX(LEFT(SHA2(CONCAT(RAND(), a.n, b.n), 256), 32)), 't', 'y' FROM digit AS a CROSS JOIN digit AS b LIMIT ?`, lane, n)
}

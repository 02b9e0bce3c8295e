package integration_test

import (
	"context"
	"encoding/json"
	"strconv"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestHorizon(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(t *testing.T, f *fixture) {
		sweeper := f.Store.(dialect.Sweeper)
		horizon := func() dialect.Horizon { return enginetest.Horizon(&f.Fixture, dialect.Floors{}) }
		above := func(floor int64) []int { return enginetest.LanesAbove(&f.Fixture, floor) }
		h := horizon()
		f.Is("newest of an empty outbox", h.Newest, int64(0))
		f.Is("oldest of an empty outbox", h.Oldest, int64(0))
		key := storetest.Key(1)
		f.InsertRun(key, 3)
		first := f.Seq(key + ".1")
		h = horizon()
		f.Is("newest", h.Newest, first+2)
		f.Is("oldest", h.Oldest, first)
		f.Is("lanes above a floor just below the oldest", above(first-1), []int{1})
		f.Is("lanes above all", above(first+2), []int(nil))

		// Floors that were computed on another server are ignored.
		all := enginetest.Floors(first + 2)
		for server, want := range map[int64]int{h.Server: 0, h.Server + 1: 1} {
			all.Server = server
			lanes, err := sweeper.PollAbove(t.Context(), f.DB, "me", all, 10)
			f.OK(err)
			f.Is("lanes above the floor of a server", len(lanes), want)
			rows := f.Ready(1, first+2, dialect.Limit{Rows: 10, Server: server})
			f.Is("rows above the floor of a server", len(rows), 3*want)
			now, err := sweeper.Horizon(t.Context(), f.DB, all)
			f.OK(err)
			f.Is("oldest above the floor of a server", now.Oldest, int64(want)*first)
			f.Is("server", now.Server, h.Server)
		}

		// Running reaches an earlier horizon's Begun only after the writers that were open then have ended. A reader's
		// snapshot does not delay that.
		late := f.Begin()
		f.OK(f.Store.Insert(t.Context(), late, []dialect.Message{storetest.Message("late", key)}))
		f.Snapshot("{lane}")
		before := horizon()
		f.Is("newest with an open producer", before.Newest, first+3)
		if now := horizon(); now.Running >= before.Begun {
			t.Errorf("got the horizon %+v, want its Running below the Begun of %+v while an older writer is open", now, before)
		}
		f.OK(late.Commit())
		// Other sessions may be writing too.
		f.Await("the horizon to be reached", func() bool { return horizon().Running >= before.Begun })
	})
}

// A restore on the same server brings back rows below the floors.
func TestFloorsEndWithARestore(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(_ *testing.T, f *fixture) {
		f.InsertRun(storetest.Key(1), 3)
		h := enginetest.Horizon(&f.Fixture, dialect.Floors{})
		f.Exec(`CREATE TABLE {thing} AS TABLE {lane}`)
		f.Exec(`TRUNCATE {lane}`)
		f.Exec(`INSERT INTO {lane} TABLE {thing}`)
		f.Is("rows above an old floor", len(f.Ready(1, h.Newest, dialect.Limit{Rows: 10, Server: h.Server})), 3)
	})
}

// A poll above the floor skips dead rows that an open snapshot retains.
func TestPollAboveTheFloorReadsNoDeadRows(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`ALTER TABLE {ready} SET (autovacuum_enabled = false)`)
		f.Snapshot("{lane}")
		f.Exec(`INSERT INTO {ready} (lane, id, topic, type) SELECT n % 2, {uuid}, 't', 'y' FROM generate_series(1, 20000) AS n`)
		f.Exec(`DELETE FROM {ready}`)
		h, err := f.Store.(dialect.Sweeper).Horizon(t.Context(), f.DB, dialect.Floors{})
		f.OK(err)
		fromStart, fromFloor := f.pages(0), f.pages(h.Newest)
		t.Logf("pages read: %d from the start, %d above the floor", fromStart, fromFloor)
		if fromStart < 100 {
			t.Errorf("a poll from the start read %d pages, want at least 100 for a fair comparison", fromStart)
		}
		if fromFloor > 60 {
			t.Errorf("a poll above the floor read %d pages, want a few for each lane", fromFloor)
		}
	})
}

// pages counts the pages that a poll reads.
func (f *fixture) pages(floor int64) int {
	f.Helper()
	ctx := context.WithoutCancel(f.Context())
	var text []byte
	conn, err := f.DB.Conn(ctx)
	f.OK(err)
	defer func() { _ = conn.Close() }()
	_, err = conn.ExecContext(ctx, `PREPARE poll AS `+peek.Statement(f.Store, "poll"))
	f.OK(err)
	defer func() { _, _ = conn.ExecContext(ctx, `DEALLOCATE poll`) }()
	f.OK(conn.QueryRowContext(ctx, `EXPLAIN (ANALYZE, BUFFERS, TIMING off, FORMAT json) EXECUTE poll ('me', 8, array_fill(`+strconv.FormatInt(floor, 10)+`::bigint, '{4}'), 0)`).Scan(&text))
	var plan []struct {
		Plan struct {
			Hit  int `json:"Shared Hit Blocks"`
			Read int `json:"Shared Read Blocks"`
		}
	}
	f.OK(json.Unmarshal(text, &plan))
	return plan[0].Plan.Hit + plan[0].Plan.Read
}

// TestNumberBeforeSeq stops inserts just before they get a seq. Their transactions must
// already have an id, so that a horizon sees them.
func TestNumberBeforeSeq(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(t *testing.T, f *fixture) {
		for name, insert := range map[string]func() error{
			"library": func() error { return f.TryInsert(storetest.Message("a", "k")) },
			"by hand": func() error {
				_, err := f.DB.ExecContext(context.WithoutCancel(t.Context()), f.SQL(`INSERT INTO {ready} (lane, id, topic, type) VALUES (0, {uuid}, 't', 'y')`))
				return err
			},
		} {
			holder, pid := f.begin()
			f.ExecIn(holder, `ALTER SEQUENCE `+f.List(`SELECT pg_get_serial_sequence('{ready}', 'seq')`)[0]+` INCREMENT BY 1`)
			done := storetest.Go(insert)
			const blocked = ` FROM pg_stat_activity WHERE $1::int = ANY (pg_blocking_pids(pid))`
			f.blocked(pid, 1)
			f.Is(name+": waiting inserts without a transaction id", f.Count(`SELECT count(*) FILTER (WHERE backend_xid IS NULL)`+blocked, pid), int64(0))
			f.OK(holder.Rollback())
			f.OK(<-done)
		}
	})
}

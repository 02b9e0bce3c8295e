package integration_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestExceptWindows skips more excepted rows than the first, small search range holds. The second read follows a full
// batch, so it tries both ranges.
func TestExceptWindows(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Insert(storetest.Message("before", ""))
		f.fill(1, dialect.MaxExcepted/10+10)
		f.Exec(`UPDATE {ready} SET {key} = 'slow', key_hash = 1 WHERE topic = 't'`)
		f.Insert(storetest.Message("after", ""), storetest.Message("last", ""))
		for range 2 {
			rows := f.Ready(1, 0, dialect.Limit{Rows: 2, Except: []int64{-7, 1}})
			f.Is("rows", storetest.Topics(rows), "[before after]")
		}
	})
}

// TestLeftInSession reads in a session whose state another user of the pool has changed. A read must never return an
// uncommitted message, and must always return a newly committed one.
func TestLeftInSession(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.OK(f.Store.Insert(t.Context(), f.Begin(), []dialect.Message{storetest.Message("open", "")}))
		for _, setting := range []string{
			"SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED",
			"SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED",
			"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",
			"SET SESSION TRANSACTION READ ONLY",
			"SET autocommit = 0",
		} {
			db := f.Single()
			for name, read := range f.reads(db) {
				m := storetest.Message("committed", "")
				f.Insert(m)
				_, err := f.Store.Poll(t.Context(), f.DB, "me", 10)
				f.OK(err)
				trustHints(f.Store)
				_, err = db.ExecContext(t.Context(), setting)
				f.OK(err)
				check := func() {
					rows, err := read()
					f.OK(err)
					f.Is(name+" after "+setting, storetest.Topics(rows), "[committed]")
				}
				check()
				// Each read needs a transaction, because a proxy may send anything else to a replica.
				f.Is("transactions of "+name, f.transactionsOf(db, check), 1)
				f.Exec(`DELETE FROM {ready} WHERE id = ?`, m.ID[:])
			}
		}
	})
}

// reads returns each way to read the ready messages of lane 1.
func (f *fixture) reads(db *sql.DB) map[string]func() ([]dialect.Row, error) {
	return map[string]func() ([]dialect.Row, error){
		"Ready": func() ([]dialect.Row, error) {
			return f.Store.Ready(f.Context(), db, 1, 0, dialect.Limit{Rows: 10})
		},
		"ReadRound": func() ([]dialect.Row, error) {
			rows, _, err := f.Store.(dialect.Rounder).ReadRound(f.Context(), db, dialect.Round{Lanes: []int{1}, Rows: 10, Bytes: 1 << 20})
			return rows, err
		},
		"Except": func() ([]dialect.Row, error) {
			return f.Store.Ready(f.Context(), db, 1, 0, dialect.Limit{Rows: 10, Except: []int64{7}})
		},
	}
}

// TestFailedDirtyRead checks that a session is not reused after its transaction failed to
// begin. READ UNCOMMITTED could still apply to its next statement.
func TestFailedDirtyRead(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(t *testing.T, f *fixture) {
		db := f.Single()
		id := func() (n int64) {
			f.OK(db.QueryRowContext(t.Context(), `SELECT CONNECTION_ID()`).Scan(&n))
			return n
		}
		before := id()
		_, err := db.ExecContext(context.WithoutCancel(t.Context()), "XA START '"+storetest.Random()+"'")
		f.OK(err)
		if _, err := f.Store.(dialect.Sweeper).Horizon(t.Context(), db, dialect.Floors{}); err == nil {
			t.Fatal("Horizon succeeded inside an XA transaction, want it to fail at BEGIN")
		}
		f.Is("the session is reused", id() == before, false)
	})
}

// TestFloorOfAnotherServer checks that a floor applies only on the server where it was computed.
func TestFloorOfAnotherServer(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(t *testing.T, f *fixture) {
		f.Insert(storetest.Message("below", ""), storetest.Message("above", ""))
		h, err := f.Store.(dialect.Sweeper).Horizon(t.Context(), f.DB, dialect.Floors{})
		f.OK(err)
		_, err = f.Store.Poll(t.Context(), f.DB, "me", 10)
		f.OK(err)
		trustHints(f.Store)
		for server, want := range map[int64]string{0: "[above]", h.Server: "[above]", h.Server + 1: "[below above]"} {
			rows := f.Ready(1, f.Seq("below"), dialect.Limit{Rows: 10, Server: server})
			f.Is("rows", storetest.Topics(rows), want)
		}
		f.Is("the horizon names a server", h.Server != 0, true)
	})
}

// TestOutdatedPoll checks that a stale poll is repeated in a transaction. Without a transaction, it may have reached a
// replica that has not seen the claim.
func TestOutdatedPoll(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun(storetest.Key(0), 1)
		db := f.Single()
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
		f.Is("transactions when the lane looks as before the claim", poll(), int64(1))
	})
}

// TestLaneBeyond reads a lane beyond the number that the store was bound with. A poll can return such a lane after
// lanes were added.
func TestLaneBeyond(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		rows := f.Ready(dialect.MaxLanes-1, 0, dialect.Limit{Rows: 10})
		f.Is("rows", len(rows), 0)
	})
}

// TestBodies reads ready and parked messages of all sizes: inline payloads, payloads read
// separately, and those of a blocked key.
func TestBodies(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		const most = 32 << 10
		key, blocked := storetest.Key(0), storetest.Key(1)
		var all []dialect.Message
		add := func(key string, payload []byte, headers string) {
			m := storetest.Message(fmt.Sprint(len(all)), key)
			m.Payload, m.Headers = payload, headers
			m.ContentType = []string{"", "application/json", "text/plain"}[len(all)%3]
			all = append(all, m)
		}
		long := func(n int) string { return `{"a":"` + strings.Repeat("x", n-8) + `"}` }
		for i, size := range []int{0, 1, most - 3, most - 2, most - 1, most, 100_000, 17 << 10, 200} {
			payload := bytes.Repeat([]byte{byte(i), '\'', 0}, size/3+1)[:size]
			add(key, payload, "{}")
			add("", payload, long(9))
		}
		for _, size := range []int{9, most - 1, most, most + 1, 100_000} {
			add(key, nil, long(size))
			add(key, []byte{}, long(size))
		}
		for i := range 1000 { // more text than one buffer holds
			add(fmt.Sprint(storetest.Key(i%7+2)), fmt.Append(nil, "payload ", i), long(50+i%50))
		}
		f.Insert(all...)
		compare := func(rows []dialect.Row, want []dialect.Message) {
			t.Helper()
			f.Is("rows", len(rows), len(want))
			for i := range rows {
				p := rows[i].Payload
				clear(p[len(p):cap(p)]) // an append would overwrite this part
			}
			for i, r := range rows {
				if !storetest.Same(r.Message, want[i]) {
					t.Errorf("message %d differs from the one inserted: got %d bytes of payload, %d of headers, key %v, content type %q", i, len(r.Payload), len(r.Headers), r.Key, r.ContentType)
				}
			}
		}
		rows := f.Ready(1, 0, dialect.Limit{Rows: 2000})
		compare(rows, all)

		// The byte limit counts each row's full size, however it was read.
		for _, limit := range []dialect.Limit{{Rows: 2000, Bytes: 1}, {Rows: 3, Bytes: 300_000}, {Rows: 2000, Bytes: 130_000}, {Rows: 20, Bytes: 130_000}, {Rows: 2000, Bytes: 1 << 20}} {
			n, left := 0, limit.Bytes
			for ; n < min(len(all), limit.Rows) && left > 0; n++ {
				left -= int64(len(all[n].Payload) + len(all[n].Headers))
			}
			rows := f.Ready(1, 0, limit)
			compare(rows, all[:n])
		}

		// Parked rows come back the same.
		lease := f.Claim(1, "me")
		var s dialect.Settlement
		for _, r := range rows[:28] {
			s.Failed = append(s.Failed, dialect.Failure{Ref: r.Ref(), Attempts: 3})
		}
		f.Settle(lease, s)
		f.Exec(`UPDATE {parked} SET available_at = '2020-01-01' + INTERVAL seq SECOND`)
		rows, err := f.Store.Due(t.Context(), f.DB, 1, dialect.Limit{Rows: 100, Bytes: 1 << 30})
		f.OK(err)
		// Due returns the rows of a key together, at the position of the key's first row.
		var parked []dialect.Message
		for _, valid := range []bool{true, false} {
			for _, m := range all[:28] {
				if m.Key.Valid == valid {
					parked = append(parked, m)
				}
			}
		}
		compare(rows, parked)
		for _, r := range rows {
			if r.Pos == 0 || r.Seq == 0 || r.Attempts != 3 || r.Blocked || r.Age < 0 || r.Age > time.Minute {
				t.Fatalf("got the parked row %+v, want its position, its seq, 3 attempts and a small age", r)
			}
		}

		// The payload of a blocked row does not count, however large it is.
		f.Clear()
		lease = f.Claim(1, "me")
		all = all[:0]
		for _, size := range []int{1, 100_000, 7, 100_000} {
			add(blocked, make([]byte, size), "{}")
		}
		add(key, make([]byte, 100_000), "{}")
		f.Insert(all...)
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("0"), Attempts: 1, Blocking: true}}})
		rows = f.Ready(1, 0, dialect.Limit{Rows: 9, Bytes: 50_000})
		var got []string
		for _, r := range rows {
			got = append(got, fmt.Sprint(r.Topic, " ", r.Blocked, " ", len(r.Payload), " ", r.Headers))
		}
		f.Is("with blocked rows", got, []string{"1 true 0 {}", "2 true 0 {}", "3 true 0 {}", "4 false 100000 {}"})
	})
}

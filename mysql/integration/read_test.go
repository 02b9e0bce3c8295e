package integration_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestExceptWindows reads past more excepted rows than the first window holds. The second
// read follows a full one, so it uses both windows.
func TestExceptWindows(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Insert(storetest.Message("before", ""))
		f.fill(1, dialect.MaxExcepted/10+10)
		f.Exec(`UPDATE {ready} SET {key} = 'slow', key_hash = 1 WHERE topic = 't'`)
		f.Insert(storetest.Message("after", ""), storetest.Message("last", ""))
		for range 2 {
			rows, err := f.Store.Ready(t.Context(), f.DB, 1, 0, dialect.Limit{Rows: 2, Except: []int64{-7, 1}})
			f.OK(err)
			f.Is("rows", storetest.Topics(rows), "[before after]")
		}
	})
}

// TestLeftInSession reads in a session that another user of the pool has changed. An open
// producer's message must never show, and a newly committed one always.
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
			db := f.single()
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
				// A proxy may send anything but a transaction to a replica.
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
	onEach(t, func(t *testing.T, f *fixture) {
		db := f.single()
		id := func() (n int64) {
			f.OK(db.QueryRowContext(t.Context(), `SELECT CONNECTION_ID()`).Scan(&n))
			return n
		}
		before := id()
		_, err := db.ExecContext(context.WithoutCancel(t.Context()), "XA START '"+storetest.Random()+"'")
		f.OK(err)
		if _, err := f.Store.(dialect.Sweeper).Horizon(t.Context(), db, dialect.Floors{}); err == nil {
			t.Fatal("a transaction began inside another")
		}
		f.Is("the session is reused", id() == before, false)
	})
}

// TestFloorOfAnotherServer checks that a floor counts only where it was found.
func TestFloorOfAnotherServer(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Insert(storetest.Message("below", ""), storetest.Message("above", ""))
		h, err := f.Store.(dialect.Sweeper).Horizon(t.Context(), f.DB, dialect.Floors{})
		f.OK(err)
		_, err = f.Store.Poll(t.Context(), f.DB, "me", 10)
		f.OK(err)
		trustHints(f.Store)
		for server, want := range map[int64]string{0: "[above]", h.Server: "[above]", h.Server + 1: "[below above]"} {
			rows, err := f.Store.Ready(t.Context(), f.DB, 1, f.Seq("below"), dialect.Limit{Rows: 10, Server: server})
			f.OK(err)
			f.Is("rows", storetest.Topics(rows), want)
		}
		f.Is("the horizon names a server", h.Server != 0, true)
	})
}

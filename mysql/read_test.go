package mysql_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/storetest"
	"github.com/outbox-suite/outbox/mysql"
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

// TestQuickRead checks when a trickle is read without a transaction. An open producer's
// message must never show.
func TestQuickRead(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.OK(f.Store.Insert(t.Context(), f.Begin(), []dialect.Message{storetest.Message("open", "")}))
		f.Insert(storetest.Message("small", ""))
		read := func(db *sql.DB, want string) (transactions int64) {
			t.Helper()
			mysql.TrustHints(f.Store)
			return f.transactionsOf(db, func() {
				rows, err := f.Store.Ready(t.Context(), db, 1, 0, dialect.Limit{Rows: 10})
				f.OK(err)
				f.Is("rows", storetest.Topics(rows), want)
				for i := range rows {
					f.Is("has a payload", len(rows[i].Payload) > 0, true)
				}
			})
		}
		poll := func() {
			_, err := f.Store.Poll(t.Context(), f.DB, "me", 10)
			f.OK(err)
		}
		usual := f.single()
		poll()
		f.Is("transactions in a usual session", read(usual, "[small]"), 0)

		for _, setting := range []string{
			"SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED",
			"SET autocommit = 0",
		} {
			db := f.single()
			_, err := db.ExecContext(t.Context(), setting)
			f.OK(err)
			f.Is("transactions after "+setting, read(db, "[small]"), 1)
			f.Await("only the producer's transaction", func() bool { return f.openTransactions() == 1 })
		}

		large := storetest.Message("large", "")
		large.Payload = make([]byte, 100_000)
		f.Insert(large)
		f.Is("transactions with a large message", read(usual, "[small large]"), 1)
		f.Exec(`DELETE FROM {ready} WHERE id = ?`, large.ID[:])

		mysql.PolledElsewhere(f.Store)
		f.Is("transactions on another server", read(usual, "[small]"), 1)
	})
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
		mysql.TrustHints(f.Store)
		for server, want := range map[int64]string{0: "[above]", h.Server: "[above]", h.Server + 1: "[below above]"} {
			rows, err := f.Store.Ready(t.Context(), f.DB, 1, f.Seq("below"), dialect.Limit{Rows: 10, Server: server})
			f.OK(err)
			f.Is("rows", storetest.Topics(rows), want)
		}
		f.Is("the horizon names a server", h.Server != 0, true)
	})
}

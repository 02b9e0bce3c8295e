package integration_test

import (
	"context"
	"database/sql"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// openTransactions counts the open transactions of all sessions.
func (f *fixture) openTransactions() int64 {
	return f.Count(`SELECT COUNT(*) FROM information_schema.innodb_trx`)
}

// transactions is a pool that offers transactions but no connections.
type transactions struct{ db *sql.DB }

func (t transactions) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	return t.db.BeginTx(ctx, opts)
}

func (t transactions) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return t.db.ExecContext(ctx, query, args...)
}

func (t transactions) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return t.db.QueryContext(ctx, query, args...)
}

func (t transactions) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return t.db.QueryRowContext(ctx, query, args...)
}

// TestAutocommit checks that statements outside a transaction commit, leave nothing open and see
// new rows, with either autocommit setting and every kind of dialect.DB.
func TestAutocommit(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, autocommit := range []string{"0", "1"} {
			pool := f.Open(with(f.DSN, "autocommit", autocommit))
			pool.SetMaxOpenConns(2) // one for the connection below
			conn, err := pool.Conn(t.Context())
			f.OK(err)
			f.Cleanup(func() { _ = conn.Close() })
			for name, db := range map[string]dialect.DB{"DB": pool, "Conn": conn, "Tx": transactions{pool}} {
				t.Run(name+"/autocommit="+autocommit, func(t *testing.T) {
					f := f.in(t)
					f.Clear()
					owner := func(want string) {
						t.Helper()
						f.Is("owner", f.List(`SELECT owner FROM {lane} WHERE lane = 1`), []string{want})
						f.Await("no transactions", func() bool { return f.openTransactions() == 0 })
					}
					claim := func(who string, want bool) (epoch int64) {
						t.Helper()
						epoch, ok, err := f.Store.Claim(t.Context(), db, 1, who, time.Hour)
						f.OK(err)
						f.Is("claimed", ok, want)
						return epoch
					}
					lease := dialect.Lease{Lane: 1, Owner: "me", Epoch: claim("me", true)}
					f.Is("epoch", lease.Epoch, f.Count(`SELECT epoch FROM {lane} WHERE lane = 1`))
					owner("me")
					claim("you", false)
					owner("me")
					due := func() int {
						t.Helper()
						moved, ok, err := f.Store.Surface(t.Context(), db, lease, 9)
						f.OK(err)
						f.Is("held", ok, true)
						rows, err := f.Store.Due(t.Context(), db, 1, dialect.Limit{Rows: 9})
						f.OK(err)
						return 10*moved + len(rows)
					}
					f.Is("due", due(), 0)
					owner("me")
					m := storetest.Message("soon", "")
					m.Delay = time.Nanosecond
					f.Insert(m)
					f.Exec(`INSERT INTO {parked} (lane, seq, id, topic, type, state, available_at)
						VALUES (1, 0, 'abcdefghijklmnop', 'retry', 'y', 'retry', UTC_TIMESTAMP(6))`)
					f.Is("due", due(), 11)
					owner("me")
					stale := lease
					stale.Epoch--
					f.OK(f.Store.Release(t.Context(), db, stale))
					_, ok, err := f.Store.Surface(t.Context(), db, stale, 9)
					f.OK(err)
					f.Is("held", ok, false)
					owner("me")
					f.OK(f.Store.Release(t.Context(), db, lease))
					owner("")
					f.Is("epoch", lease.Epoch, f.Count(`SELECT epoch FROM {lane} WHERE lane = 1`))
				})
			}
		}
	})
}

// endsAfter is a context that ends after it has been checked a given number of times.
type endsAfter struct {
	context.Context
	left *atomic.Int64
}

func (c endsAfter) Err() error {
	if c.left.Add(-1) < 0 {
		return context.Canceled
	}
	return nil
}

// TestAutocommitCancelled ends the context at each point where the driver checks it. With
// autocommit=0, an open transaction must not reach the session's next user.
func TestAutocommitCancelled(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		db := f.Single("autocommit", "0", "wait_timeout", "600")
		db.SetConnMaxIdleTime(0) // nothing else ends an open transaction
		failed := 0
		for n := range int64(12) {
			f.Clear()
			f.OK(db.PingContext(t.Context())) // connecting checks the context too
			var left atomic.Int64
			left.Store(n)
			ctx := endsAfter{t.Context(), &left}
			epoch, ok, err := f.Store.Claim(ctx, db, 1, "me", time.Hour)
			if err != nil {
				failed++
			}
			f.Await("no transactions", func() bool { return f.openTransactions() == 0 })
			f.Is("claimed", f.Count(`SELECT COUNT(*) FROM {lane} WHERE owner = 'me'`), map[bool]int{true: 1}[ok])
			if !ok {
				continue
			}
			f.OK(db.PingContext(t.Context()))
			left.Store(n)
			_, _, err = f.Store.Surface(ctx, db, dialect.Lease{Lane: 1, Owner: "me", Epoch: epoch}, 9)
			if err != nil {
				failed++
			}
			f.Await("no transactions", func() bool { return f.openTransactions() == 0 })
		}
		if failed < 2 {
			t.Fatalf("%d calls failed, want at least 2", failed)
		}
	})
}

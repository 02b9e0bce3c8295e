package sqlite_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/sqlite"
)

// asking is a connector that counts its connections' attempts to lock the file, and can fail one statement.
type asking struct {
	driver  driver.Driver
	path    string
	asked   atomic.Int64
	failing atomic.Pointer[failing]
	// bare makes connections lack the interfaces that let database/sql reuse them.
	bare bool
	// slower is how much longer an attempt takes than its busy timeout.
	slower time.Duration
	// waits sums the busy timeouts set for the attempts, in milliseconds.
	waits, wait atomic.Int64
	// begun, if set, is called after a transaction begins. ended reports whether that ended the
	// transaction's context.
	begun func()
	ended atomic.Bool
	// wrote, if set, is called after each statement other than a PRAGMA.
	wrote func()
}

// failing is a statement that fails, though it may have been executed.
type failing struct {
	statement string
	executed  bool
}

func (a *asking) Driver() driver.Driver { return a.driver }

func (a *asking) Connect(context.Context) (driver.Conn, error) {
	c, err := a.driver.Open(a.path)
	if err != nil {
		return nil, err
	}
	asks := askingConn{c.(fullConn), a}
	if a.bare {
		return bareConn{asks, asks, asks, asks, asks}, nil
	}
	return asks, nil
}

// bareConn hides a connection's optional interfaces.
type bareConn struct {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
}

// fullConn is what database/sql looks for in a connection.
type fullConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.SessionResetter
	driver.Validator
}

type askingConn struct {
	fullConn
	of *asking
}

func (c askingConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	c.of.asked.Add(1)
	c.of.waits.Add(c.of.wait.Load())
	time.Sleep(c.of.slower)
	tx, err := c.fullConn.BeginTx(ctx, opts)
	if err == nil && c.of.begun != nil {
		c.of.begun()
		c.of.ended.Store(ctx.Err() != nil)
	}
	return tx, err
}

func (c askingConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if ms, ok := strings.CutPrefix(query, "PRAGMA busy_timeout = "); ok {
		n, err := strconv.ParseInt(ms, 10, 64)
		if err != nil {
			return nil, err
		}
		c.of.wait.Store(n)
	}
	f := c.of.failing.Load()
	if f == nil || f.statement != query {
		result, err := c.fullConn.ExecContext(ctx, query, args)
		if err == nil && c.of.wrote != nil && !strings.HasPrefix(query, "PRAGMA") {
			c.of.wrote()
		}
		return result, err
	}
	if f.executed {
		if _, err := c.fullConn.ExecContext(ctx, query, args); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("made to fail")
}

// asks returns a pool of one connection to e's file with the given busy timeout.
func (f *fixture) asks(patience string) (*sql.DB, *asking) {
	f.Helper()
	a := &asking{driver: f.DB.Driver(), path: f.DSN + "?_txlock=immediate&_busy_timeout=" + patience}
	db := sql.OpenDB(a)
	db.SetMaxOpenConns(1)
	f.Cleanup(func() { _ = db.Close() })
	return db, a
}

// patience returns a pool's busy timeout in milliseconds.
func (f *fixture) patience(db *sql.DB) (ms int) {
	f.Helper()
	f.OK(db.QueryRowContext(context.WithoutCancel(f.Context()), "PRAGMA busy_timeout").Scan(&ms))
	return ms
}

// A writer retries at a steady rate instead of backing off, up to the connection's busy
// timeout, and then restores that timeout.
func TestWritesAskAnew(t *testing.T) {
	// held starts a lease renewal on db while another transaction holds the write lock.
	held := func(f *fixture, ctx context.Context, db *sql.DB) (release func(), renewed chan outcome) {
		lease := f.Claim(0, owner)
		writer, err := f.DB.BeginTx(f.Context(), nil)
		f.OK(err)
		renewed = make(chan outcome, 1)
		go func() {
			ok, err := f.Store.Extend(ctx, db, lease, time.Minute)
			renewed <- outcome{ok, err}
		}()
		return func() { _ = writer.Rollback() }, renewed
	}
	t.Run("until it is free", func(t *testing.T) {
		f := fresh(t, 1)
		db, a := f.asks("600000")
		release, renewed := held(f, f.Context(), db)
		await.True(f, "attempts to lock the file", func() bool { return a.asked.Load() >= 3 })
		release()
		f.Is("renewal", <-renewed, outcome{true, nil})
		f.Is("busy timeout", f.patience(db), 600000)
	})
	t.Run("until the busy timeout ends", func(t *testing.T) {
		// In real time, a slow first attempt could use up the busy timeout.
		bubble.Test(t, func(t *testing.T) {
			f := fresh(t, 1)
			db, a := f.asks("200")
			release, renewed := held(f, f.Context(), db)
			defer release()
			if r := <-renewed; r.ok || sqlite.New().Classify(r.err) != dialect.Conflict || a.asked.Load() < 2 {
				t.Errorf("got %+v after %d attempts, want a conflict after several", r, a.asked.Load())
			}
			f.Is("busy timeout", f.patience(db), 200)
		})
	})
	t.Run("until it is cancelled", func(t *testing.T) {
		f := fresh(t, 1)
		db, a := f.asks("600000")
		ctx, cancel := context.WithCancel(f.Context())
		release, renewed := held(f, ctx, db)
		defer release()
		await.True(f, "attempts to lock the file", func() bool { return a.asked.Load() >= 2 })
		cancel()
		if r := <-renewed; r.ok || !errors.Is(r.err, context.Canceled) {
			t.Errorf("got %+v, want context.Canceled", r)
		}
		f.Is("busy timeout", f.patience(db), 600000)
	})
	t.Run("no longer than the busy timeout", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			f := fresh(t, 1)
			for _, tt := range []struct {
				patience string
				slower   time.Duration
				most     int64
			}{
				{"50", 0, 1}, {"51", 0, 2}, {"120", 0, 3}, {"300", 110 * time.Millisecond, 3}, {"0", 0, 1},
			} {
				db, a := f.asks(tt.patience)
				a.slower = tt.slower
				release, renewed := held(f, f.Context(), db)
				r := <-renewed
				release()
				if asked := a.asked.Load(); r.ok || sqlite.New().Classify(r.err) != dialect.Conflict || asked > tt.most {
					t.Errorf("%s ms: got %+v after %d attempts, want a conflict after at most %d", tt.patience, r, asked, tt.most)
				}
				f.Is("busy timeout", strconv.Itoa(f.patience(db)), tt.patience)
				if patience, _ := strconv.ParseInt(tt.patience, 10, 64); a.waits.Load() > patience {
					t.Errorf("the attempts wait for %[2]d ms in all, want at most %[1]s", tt.patience, a.waits.Load())
				}
			}
		})
	})
	t.Run("until it is cancelled once written", func(t *testing.T) {
		f := fresh(t, 1)
		db, a := f.asks("600000")
		lease := f.Claim(0, owner)
		ctx, cancel := context.WithCancel(f.Context())
		a.wrote = cancel
		if ok, err := f.Store.Extend(ctx, db, lease, time.Minute); ok || !errors.Is(err, context.Canceled) {
			t.Errorf("got %t, %v, want context.Canceled and no commit", ok, err)
		}
		a.wrote = nil
		f.must2(f.Store.Extend(f.Context(), db, lease, time.Minute))
	})
	// If a driver cannot validate connections, database/sql closes a connection once its transaction's context ends.
	t.Run("until it is cancelled once begun", func(t *testing.T) {
		f := fresh(t, 1)
		db, a := f.asks("600000")
		a.bare = true
		lease := f.Claim(0, owner)
		for range 100 {
			ctx, cancel := context.WithCancel(f.Context())
			a.begun = cancel
			if ok, err := f.Store.Extend(ctx, db, lease, time.Minute); ok || !errors.Is(err, context.Canceled) || errors.Is(err, sql.ErrConnDone) {
				t.Fatalf("got %t, %v, want only context.Canceled", ok, err)
			}
			if a.ended.Load() {
				t.Fatal("cancelling the caller's context ended the transaction's context, want it to stay alive while the connection is in use")
			}
		}
		a.begun = nil
		f.Is("busy timeout of the pool's next connection", f.patience(db), 600000)
		f.must2(f.Store.Extend(f.Context(), db, lease, time.Minute))
	})
	for name, fails := range map[string]failing{
		"with a busy timeout that cannot be set":      {"PRAGMA busy_timeout = 50", false},
		"with a busy timeout that is set and fails":   {"PRAGMA busy_timeout = 50", true},
		"with a busy timeout that cannot be set back": {"PRAGMA busy_timeout = 600000", false},
	} {
		t.Run(name, func(t *testing.T) {
			f := fresh(t, 1)
			db, a := f.asks("600000")
			lease := f.Claim(0, owner)
			a.failing.Store(&fails)
			if ok, err := f.Store.Extend(f.Context(), db, lease, time.Minute); ok || err == nil {
				t.Errorf("got %t, %v, want an error", ok, err)
			}
			a.failing.Store(nil)
			f.Is("busy timeout of the pool's next connection", f.patience(db), 600000)
			f.must2(f.Store.Extend(f.Context(), db, lease, time.Minute))
		})
	}
}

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
func (e *env) asks(patience string) (*sql.DB, *asking) {
	e.Helper()
	a := &asking{driver: e.db.Driver(), path: e.path + "?_txlock=immediate&_busy_timeout=" + patience}
	db := sql.OpenDB(a)
	db.SetMaxOpenConns(1)
	e.Cleanup(func() { _ = db.Close() })
	return db, a
}

// patience returns a pool's busy timeout in milliseconds.
func (e *env) patience(db *sql.DB) (ms int) {
	e.Helper()
	e.must(db.QueryRowContext(context.WithoutCancel(e.ctx), "PRAGMA busy_timeout").Scan(&ms))
	return ms
}

// A writer retries at a steady rate instead of backing off, up to the connection's busy
// timeout, and then restores that timeout.
func TestWritesAskAnew(t *testing.T) {
	// held starts a lease renewal on db while another transaction holds the write lock.
	held := func(e *env, ctx context.Context, db *sql.DB) (release func(), renewed chan outcome) {
		lease := e.claim(0)
		writer, err := e.db.BeginTx(e.ctx, nil)
		e.must(err)
		renewed = make(chan outcome, 1)
		go func() {
			ok, err := e.store.Extend(ctx, db, lease, time.Minute)
			renewed <- outcome{ok, err}
		}()
		return func() { _ = writer.Rollback() }, renewed
	}
	t.Run("until it is free", func(t *testing.T) {
		e := fresh(t, 1)
		db, a := e.asks("600000")
		release, renewed := held(e, e.ctx, db)
		await.True(e, "attempts to lock the file", func() bool { return a.asked.Load() >= 3 })
		release()
		e.equal(<-renewed, outcome{true, nil}, "renewal")
		e.equal(e.patience(db), 600000, "busy timeout")
	})
	t.Run("until the busy timeout ends", func(t *testing.T) {
		// In real time, a slow first attempt could use up the busy timeout.
		bubble.Test(t, func(t *testing.T) {
			e := fresh(t, 1)
			db, a := e.asks("200")
			release, renewed := held(e, e.ctx, db)
			defer release()
			if r := <-renewed; r.ok || sqlite.New().Classify(r.err) != dialect.Conflict || a.asked.Load() < 2 {
				t.Errorf("got %+v after %d attempts, want a conflict after several", r, a.asked.Load())
			}
			e.equal(e.patience(db), 200, "busy timeout")
		})
	})
	t.Run("until it is cancelled", func(t *testing.T) {
		e := fresh(t, 1)
		db, a := e.asks("600000")
		ctx, cancel := context.WithCancel(e.ctx)
		release, renewed := held(e, ctx, db)
		defer release()
		await.True(e, "attempts to lock the file", func() bool { return a.asked.Load() >= 2 })
		cancel()
		if r := <-renewed; r.ok || !errors.Is(r.err, context.Canceled) {
			t.Errorf("got %+v, want context.Canceled", r)
		}
		e.equal(e.patience(db), 600000, "busy timeout")
	})
	t.Run("no longer than the busy timeout", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			e := fresh(t, 1)
			for _, tt := range []struct {
				patience string
				slower   time.Duration
				most     int64
			}{
				{"50", 0, 1}, {"51", 0, 2}, {"120", 0, 3}, {"300", 110 * time.Millisecond, 3}, {"0", 0, 1},
			} {
				db, a := e.asks(tt.patience)
				a.slower = tt.slower
				release, renewed := held(e, e.ctx, db)
				r := <-renewed
				release()
				if asked := a.asked.Load(); r.ok || sqlite.New().Classify(r.err) != dialect.Conflict || asked > tt.most {
					t.Errorf("%s ms: got %+v after %d attempts, want a conflict after at most %d", tt.patience, r, asked, tt.most)
				}
				e.equal(strconv.Itoa(e.patience(db)), tt.patience, "busy timeout")
				if patience, _ := strconv.ParseInt(tt.patience, 10, 64); a.waits.Load() > patience {
					t.Errorf("the attempts wait for %[2]d ms in all, want at most %[1]s", tt.patience, a.waits.Load())
				}
			}
		})
	})
	t.Run("until it is cancelled once written", func(t *testing.T) {
		e := fresh(t, 1)
		db, a := e.asks("600000")
		lease := e.claim(0)
		ctx, cancel := context.WithCancel(e.ctx)
		a.wrote = cancel
		if ok, err := e.store.Extend(ctx, db, lease, time.Minute); ok || !errors.Is(err, context.Canceled) {
			t.Errorf("got %t, %v, want context.Canceled and no commit", ok, err)
		}
		a.wrote = nil
		e.must2(e.store.Extend(e.ctx, db, lease, time.Minute))
	})
	// If a driver cannot validate connections, database/sql closes a connection once its transaction's context ends.
	t.Run("until it is cancelled once begun", func(t *testing.T) {
		e := fresh(t, 1)
		db, a := e.asks("600000")
		a.bare = true
		lease := e.claim(0)
		for range 100 {
			ctx, cancel := context.WithCancel(e.ctx)
			a.begun = cancel
			if ok, err := e.store.Extend(ctx, db, lease, time.Minute); ok || !errors.Is(err, context.Canceled) || errors.Is(err, sql.ErrConnDone) {
				t.Fatalf("got %t, %v, want only context.Canceled", ok, err)
			}
			if a.ended.Load() {
				t.Fatal("cancelling the caller's context ended the transaction's context, want it to stay alive while the connection is in use")
			}
		}
		a.begun = nil
		e.equal(e.patience(db), 600000, "busy timeout of the pool's next connection")
		e.must2(e.store.Extend(e.ctx, db, lease, time.Minute))
	})
	for name, f := range map[string]failing{
		"with a busy timeout that cannot be set":      {"PRAGMA busy_timeout = 50", false},
		"with a busy timeout that is set and fails":   {"PRAGMA busy_timeout = 50", true},
		"with a busy timeout that cannot be set back": {"PRAGMA busy_timeout = 600000", false},
	} {
		t.Run(name, func(t *testing.T) {
			e := fresh(t, 1)
			db, a := e.asks("600000")
			lease := e.claim(0)
			a.failing.Store(&f)
			if ok, err := e.store.Extend(e.ctx, db, lease, time.Minute); ok || err == nil {
				t.Errorf("got %t, %v, want an error", ok, err)
			}
			a.failing.Store(nil)
			e.equal(e.patience(db), 600000, "busy timeout of the pool's next connection")
			e.must2(e.store.Extend(e.ctx, db, lease, time.Minute))
		})
	}
}

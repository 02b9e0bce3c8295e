package sqlserver_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/sqlserver"
)

// remote is a fake driver that runs one transaction at a time. Like go-mssqldb, it stops waiting for a reply when the
// transaction's context ends.
type remote struct {
	driver.Conn
	delay  time.Duration // of the reply to a commit or rollback
	broken int           // how many transactions fail to begin
	begun  func()        // may be nil

	mu    sync.Mutex
	ctx   context.Context
	ended []string
}

func (r *remote) Connect(context.Context) (driver.Conn, error) { return r, nil }
func (*remote) Driver() driver.Driver                          { return nil }
func (*remote) Close() error                                   { return nil }
func (r *remote) Commit() error                                { return r.end("commit") }
func (r *remote) Rollback() error                              { return r.end("rollback") }

func (r *remote) BeginTx(ctx context.Context, _ driver.TxOptions) (driver.Tx, error) {
	if r.broken--; r.broken >= 0 {
		return nil, driver.ErrBadConn
	}
	if r.ctx = ctx; r.begun != nil {
		r.begun()
	}
	return r, nil
}

func (r *remote) end(how string) (err error) {
	select {
	case <-time.After(r.delay):
	case <-r.ctx.Done():
		err = r.ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = append(r.ended, fmt.Sprint(how, ": ", err))
	return err
}

func (r *remote) want(t *testing.T, ended ...string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.ended, ended) {
		t.Errorf("the driver saw %q, want %q", r.ended, ended)
	}
}

// open returns a pool of one connection, which must be free when the test ends.
func (r *remote) open(t *testing.T) *sql.DB {
	db := sql.OpenDB(r)
	db.SetMaxOpenConns(1)
	t.Cleanup(func() {
		if db.Stats().InUse > 0 {
			t.Error("the connection is still in use at the end of the test, want it back in the pool")
		}
		db.Close()
	})
	return db
}

func begin(ctx context.Context, t *testing.T, db dialect.DB) driver.Tx {
	t.Helper()
	_, end, err := dialect.Begin(ctx, sqlserver.New(), db, nil)
	if err != nil {
		t.Fatal(err)
	}
	return end
}

// hidden is a pool that hides its connections.
type hidden struct{ dialect.DB }

func TestEndedContextAwaitsRollback(t *testing.T) {
	const answered, abandoned = "rollback: <nil>", "rollback: context deadline exceeded"
	for name, c := range map[string]struct {
		delay, takes   time.Duration
		hide, underWay bool
		want           string
	}{
		"slow reply":         {delay: time.Second, takes: time.Second, want: answered},
		"rollback under way": {delay: time.Second, takes: time.Second, underWay: true, want: answered},
		"hidden connections": {delay: time.Second, takes: time.Second, hide: true, want: answered},
		"silence":            {delay: time.Hour, takes: 2 * time.Second, want: abandoned},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				r := &remote{delay: c.delay}
				var db dialect.DB = r.open(t)
				if c.hide {
					db = hidden{db}
				}
				ctx, cancel := context.WithCancel(t.Context())
				end, began := begin(ctx, t, db), time.Now()
				if cancel(); c.underWay {
					synctest.Wait()
				}
				if err := end.Commit(); !errors.Is(err, sql.ErrTxDone) || !errors.Is(err, context.Canceled) {
					t.Errorf("Commit returned %v, want both ErrTxDone and context.Canceled", err)
				}
				if took := time.Since(began); took != c.takes {
					t.Errorf("commit took %v, want %v", took, c.takes)
				}
				r.want(t, c.want)
			})
		})
	}
}

// When the context ends, the transaction must roll back at once, even if its caller is busy with something else.
func TestEndedContextRollsBackAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := &remote{delay: time.Millisecond}
		ctx, cancel := context.WithCancel(t.Context())
		end := begin(ctx, t, r.open(t))
		defer end.Rollback()
		cancel()
		time.Sleep(time.Millisecond)
		synctest.Wait()
		r.want(t, "rollback: <nil>")
	})
}

func TestCommitUnderWay(t *testing.T) {
	for delay, want := range map[time.Duration]error{2 * time.Second: nil, time.Hour: context.Canceled} {
		bubble.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			if err := begin(ctx, t, (&remote{delay: delay}).open(t)).Commit(); !errors.Is(err, want) {
				t.Errorf("with a reply after %v, Commit returned %v, want %v", delay, err, want)
			}
		})
	}
}

func TestWaitForConnectionEndsWithContext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		db, began := new(remote).open(t), time.Now()
		defer begin(t.Context(), t, db).Rollback()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err := dialect.Begin(ctx, sqlserver.New(), db, nil)
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
			t.Errorf("got %v after %v, want a timeout after 1s", err, took)
		}
	})
}

func TestContextEndsDuringBegin(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	r := &remote{begun: cancel}
	if _, _, err := dialect.Begin(ctx, sqlserver.New(), r.open(t), nil); !errors.Is(err, context.Canceled) {
		t.Errorf("Begin returned %v, want context.Canceled", err)
	}
	r.want(t, "rollback: <nil>")
}

// A rollback at the deadline closes open rows, which then report a cancellation. The caller must still get a timeout.
func TestDeadlineStaysDeadline(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := sqlserver.Write(ctx, new(remote).open(t), func(*sql.Tx) error {
			<-ctx.Done()
			return context.Canceled
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

func TestBeginReplacesBrokenConnections(t *testing.T) {
	const idle = 10
	r := new(remote)
	db := r.open(t)
	db.SetMaxOpenConns(idle)
	db.SetMaxIdleConns(idle)
	var conns []*sql.Conn
	for range idle {
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		conn.Close()
	}
	r.broken = idle
	if err := begin(t.Context(), t, db).Commit(); err != nil {
		t.Error(err)
	}
	r.want(t, "commit: <nil>")
}

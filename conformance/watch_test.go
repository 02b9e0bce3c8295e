package conformance

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// lateConnector is a connector whose connection attempts time out.
type lateConnector struct{ driver.Connector }

func (lateConnector) Connect(context.Context) (driver.Conn, error) {
	return nil, os.ErrDeadlineExceeded
}

// uninspectable is a dialect whose server fails with an error of no known class.
type uninspectable struct{ dialect.Dialect }

func (d uninspectable) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return uninspectableStore{s}, err
}

type uninspectableStore struct{ dialect.Store }

func (uninspectableStore) Inspect(context.Context, dialect.DB) (dialect.Inspection, error) {
	return dialect.Inspection{}, errors.New("cache lookup failed")
}

func TestServersErrorInTheSetUpGivesNoVerdict(t *testing.T) {
	target, err := fileTarget(t, "").withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	target.Dialect = uninspectable{target.Dialect}
	res := run(t.Context(), &target, &Scenario{run: func(t *trial) { t.fail("the scenario has begun") }})
	if res.Status != Inconclusive || !strings.Contains(res.Reason, "cache lookup failed") {
		t.Errorf("got %+v, want %s with the server's error", res, Inconclusive)
	}
}

func TestServersErrorAtAChildsStartGivesNoVerdict(t *testing.T) {
	spec, err := json.Marshal(childSpec{Tables: dialect.Tables{Prefix: "outbox", Lanes: 1}, Config: quick("child")})
	if err != nil {
		t.Fatal(err)
	}
	parent, _ := io.Pipe() // it stays open, because a child exits with its parent
	err = childMain(io.MultiReader(bytes.NewReader(spec), parent), io.Discard, func(string) (dialect.Dialect, *sql.DB, error) {
		db, err := sqlite.Open(filepath.Join(t.TempDir(), "outbox.db"))
		return uninspectable{sqlite.New()}, db, err
	})
	if !errors.Is(err, errNoStart) {
		t.Errorf("the child ended with %v, want an error that gives no verdict", err)
	}
}

func TestSlowOrBroken(t *testing.T) {
	never := func() bool { return false }
	refusal := relay.Erred{Err: &outbox.Error{Op: "release", Class: dialect.Transient, Err: errors.New("no free connection")}}
	for _, c := range []struct {
		name string
		// run may set away to make the server refuse new connections.
		run  func(t *trial, away *atomic.Bool)
		want Status
		says string
	}{
		{"nothing moves on a healthy server", func(t *trial, _ *atomic.Bool) {
			t.await("a miracle", never)
		}, Failed, "waited in vain for a miracle"},
		{"a call blocks on a healthy server", func(t *trial, _ *atomic.Bool) {
			g := t.gate()
			t.awaitCall("the call", func() { g.pass(t.ctx) })
		}, Failed, "waited in vain for the call"},
		{"one message repeats for ever", func(t *trial, _ *atomic.Bool) {
			id := t.newID(t.rand)
			t.await("an end", func() bool { t.broker.step(id); return false })
		}, Failed, "waited in vain for an end"},
		{"a call fails", func(t *trial, _ *atomic.Bool) {
			t.awaitCall("the call", func() { t.fail("wrong") })
			panic("the scenario went on")
		}, Failed, "wrong"},
		{"a failure precedes the deadline", func(t *trial, _ *atomic.Bool) {
			t.error("wrong")
			<-t.ctx.Done()
		}, Failed, "wrong"},
		{"progress outlasts the patience", func(t *trial, _ *atomic.Bool) {
			began := time.Now()
			t.await("a slow end", func() bool { t.advance(); return time.Since(began) > 5*time.Minute })
		}, Passed, ""},
		{"the server stalls and recovers", func(t *trial, away *atomic.Bool) {
			began := time.Now()
			t.await("a late end", func() bool {
				away.Store(time.Since(began) < 5*time.Minute)
				return time.Since(began) > 5*time.Minute+5*time.Second
			})
		}, Passed, ""},
		{"progress outlasts the deadline", func(t *trial, _ *atomic.Bool) {
			t.await("a slow end", func() bool { t.advance(); return false })
		}, Inconclusive, "its time (10m0s) ran out while it waited for a slow end"},
		{"the server stays away", func(t *trial, away *atomic.Bool) {
			away.Store(true)
			t.await("an answer", never)
		}, Inconclusive, "the server took no other write (away)"},
		{"the deadline ends a call", func(t *trial, _ *atomic.Bool) {
			<-t.ctx.Done()
			t.fail("canceled")
		}, Inconclusive, "ran out"},
		{"a driver times out", func(t *trial, _ *atomic.Bool) {
			t.must(os.ErrDeadlineExceeded, "read")
		}, Inconclusive, "read: i/o timeout"},
		{"a refusal spoils what follows", func(t *trial, _ *atomic.Bool) {
			t.error("write: %v", &outbox.Error{Class: dialect.Transient, Err: errors.New("no free connection")})
			t.fail("nothing was written")
		}, Inconclusive, "no free connection"},
		{"a connection is lost", func(t *trial, _ *atomic.Bool) {
			t.must(&outbox.Error{Class: dialect.OutcomeUnknown, Err: errors.New("invalid connection")}, "write")
		}, Inconclusive, "invalid connection"},
		{"a connection is lost beside the scenario", func(t *trial, _ *atomic.Bool) {
			t.error("write: %v", &outbox.Error{Class: dialect.OutcomeUnknown, Err: errors.New("invalid connection")})
		}, Inconclusive, "invalid connection"},
		{"the scenario cuts a connection", func(t *trial, _ *atomic.Bool) {
			t.breach("half done: %v", &outbox.Error{Class: dialect.OutcomeUnknown, Err: errors.New("invalid connection")})
		}, Failed, "half done"},
		{"the scenario injects a fault", func(t *trial, _ *atomic.Bool) {
			t.must(&outbox.Error{Class: dialect.OutcomeUnknown, Err: inject(dialect.OutcomeUnknown, "cut")}, "resume")
		}, Failed, "resume"},
		{"the scenario cancels a call", func(t *trial, _ *atomic.Bool) {
			t.fail("wrong count: %v", &outbox.Error{Class: dialect.OutcomeUnknown, Err: context.Canceled})
		}, Failed, "wrong count"},
		{"a relay is refused, and then nothing moves", func(t *trial, _ *atomic.Bool) {
			t.start().observe(refusal)
			t.await("a miracle", never)
		}, Inconclusive, "waited for a miracle, after this error: release"},
		{"a relay is refused, and recovers", func(t *trial, _ *atomic.Bool) {
			t.start().observe(refusal)
			t.enqueue("a", 1)
			t.finish()
		}, Passed, ""},
		{"a relay is refused, and a message is lost", func(t *trial, _ *atomic.Bool) {
			(&process{t: t}).observe(refusal)
			t.enqueue("a", 1)
			t.verify()
		}, Failed, "lost"},
		{"a relay is refused by a server that the scenario stops", func(t *trial, _ *atomic.Bool) {
			t.stopsServer = true
			(&process{t: t}).observe(refusal)
			t.await("a miracle", never)
		}, Failed, "waited in vain for a miracle"},
		{"a failure precedes a refusal", func(t *trial, _ *atomic.Bool) {
			t.error("wrong")
			t.must(os.ErrDeadlineExceeded, "read")
		}, Failed, "wrong"},
		{"a relay cannot start", func(t *trial, _ *atomic.Bool) {
			t.startWith(relayWith{db: t.adopt(sql.OpenDB(lateConnector{}))})
			t.await("the relay", never)
		}, Inconclusive, "start relay-1"},
		{"the server fails while a relay starts", func(t *trial, _ *atomic.Bool) {
			t.startWith(relayWith{dialect: uninspectable{t.target.Dialect}})
			t.await("the relay", never)
		}, Inconclusive, "start relay-1: relay: check (sqlite): cache lookup failed"},
		{"the server fails while a receiver starts", func(t *trial, _ *atomic.Bool) {
			t.receive(t.receiver(uninspectable{t.target.Dialect}, receive.Config{}))
			t.await("the receiver", never)
		}, Inconclusive, "start a receiver"},
		{"the server fails while a consumer starts", func(t *trial, _ *atomic.Bool) {
			t.target = &Target{Dialect: uninspectable{t.target.Dialect}, Open: t.target.Open, Patience: t.target.Patience}
			t.background("a consumer", t.newConsumer(t.box, consumer.Config{}, nil).Run)
			t.await("the consumer", never)
		}, Inconclusive, "start a consumer"},
		{"a relay refuses its tables", func(t *trial, _ *atomic.Bool) {
			t.startWith(relayWith{tables: new(tablesOf(t.target, "missing"))})
			t.await("the relay", never)
		}, Failed, "do not exist"},
		{"the destination of a move times out", func(t *trial, _ *atomic.Bool) {
			t.target.MoveTo = &Target{Dialect: t.target.Dialect, Open: func(context.Context) (*sql.DB, error) {
				return nil, os.ErrDeadlineExceeded
			}}
			t.destination()
		}, Inconclusive, "open: i/o timeout"},
		{"the deadline precedes a drop", func(t *trial, _ *atomic.Bool) {
			<-t.ctx.Done()
			t.drop(t.box, isDone)
		}, Inconclusive, "ran out"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "outbox.db")
			bubble.Test(t, func(t *testing.T) {
				var away atomic.Bool
				target, err := Target{Dialect: sqlite.New(), Open: func(context.Context) (*sql.DB, error) {
					if away.Load() {
						return nil, errors.New("away")
					}
					return sqlite.Open(path)
				}}.withDefaults()
				if err != nil {
					t.Fatal(err)
				}
				res := run(t.Context(), &target, &Scenario{run: func(t *trial) { c.run(t, &away) }})
				if res.Status != c.want || !strings.Contains(res.Got+res.Reason, c.says) || strings.Contains(res.Got, "panic") {
					t.Errorf("got %+v, want %s with %q", res, c.want, c.says)
				}
				if res.TimedOut != strings.Contains(res.Reason, "ran out") {
					t.Errorf("TimedOut = %v with the reason %q, want true exactly if the reason says that time ran out", res.TimedOut, res.Reason)
				}
				db, err := sqlite.Open(path)
				if err != nil {
					t.Fatal(err)
				}
				defer db.Close()
				var left int
				if err := db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM sqlite_schema WHERE name LIKE 'conformance%'").Scan(&left); err != nil || left > 0 {
					t.Errorf("%d tables are left after the scenario (%v), want 0", left, err)
				}
			})
		})
	}
}

package shop

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// runOne runs a shop with the outbox "a", which it polls once an hour.
func runOne(t *testing.T, cfg Config, changes ...func(*Entry)) *Shop {
	t.Helper()
	db, err := sqlite.Open(filepath.Join(t.TempDir(), "shop.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	cfg.Logger = slog.New(slog.DiscardHandler)
	e := &Entry{
		Name: "a", DB: db, Dialect: sqlite.New(), Publisher: new(outboxtest.Publisher),
		Relay: relay.Config{PollMin: time.Hour, PollMax: time.Hour},
	}
	for _, change := range changes {
		change(e)
	}
	s, err := New(cfg, e)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = s.Run(t.Context()) })
	return s
}

// onceInspected is a dialect whose inspections fail after the first, until err is cleared.
type onceInspected struct {
	dialect.Dialect
	begun atomic.Bool
	err   atomic.Pointer[error]
}

func (d *onceInspected) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := d.Dialect.Bind(tables)
	return onceInspectedStore{store, d}, err
}

type onceInspectedStore struct {
	dialect.Store
	d *onceInspected
}

func (s onceInspectedStore) Inspect(ctx context.Context, db dialect.DB) (dialect.Inspection, error) {
	again := s.d.begun.Swap(true)
	if err := s.d.err.Load(); again && err != nil {
		return dialect.Inspection{}, *err
	}
	return s.Store.Inspect(ctx, db)
}

// An entry without a number of lanes takes the schema's. If the database fails meanwhile, no setting is to blame.
func TestFailedCheckDoesNotBlameLanes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		failure := errors.New("the database fails")
		d := &onceInspected{Dialect: sqlite.New()}
		d.err.Store(&failure)
		s := runOne(t, Config{}, func(e *Entry) {
			o, err := outbox.New(e.DB, e.Dialect, outbox.Config{Prefix: "three", Lanes: 3})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := o.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			e.Prefix, e.Dialect = "three", d
		})
		time.Sleep(time.Millisecond)
		if err := s.Status()[0].Err; !errors.Is(err, failure) {
			t.Errorf("the first check ends with %v, want %v", err, failure)
		}
		d.err.Store(nil)
		time.Sleep(time.Minute)
		if err := s.Status()[0].Err; err != nil {
			t.Errorf("after the failure: %v", err)
		}
	})
}

func TestFailedMemberDoesNotWaitForPollMax(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := runOne(t, Config{})
		time.Sleep(time.Minute)
		m := s.member("a")
		if err := m.Status().Err; err != nil {
			t.Fatal(err)
		}

		m.setErr(errLocked)
		time.Sleep(5 * time.Second)
		if err := m.Status().Err; err != nil {
			t.Errorf("five seconds after a passing failure, the outbox is not served: %v", err)
		}
	})
}

func TestJobDoesNotWaitForItsOwnConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		began := time.Now()
		t.Cleanup(func() { // runs after the shop has stopped
			if took := time.Since(began); took > time.Second {
				t.Errorf("the shop took %v to start and stop, want at most a second", took)
			}
		})
		s := runOne(t, Config{Connections: 1, Stats: true})
		if err := s.AwaitEmpty(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.Wake("") // the next sweep starts the other chores
		time.Sleep(100 * time.Millisecond)
	})
}

// idleWatch finds no work.
type idleWatch struct{ dialect.Watch }

func (idleWatch) Look(context.Context, []dialect.Tables) ([]int, error) { return nil, nil }

// The command's /readyz reads the member's progress, also after the member has replaced its relay.
func TestRelaysAndSweepsReportToTheirMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := runOne(t, Config{})
		time.Sleep(time.Minute)
		m := s.member("a")
		if _, served := m.bound(); !served {
			t.Fatal("the member has not started")
		}
		progress := readiness.Of(m)
		progress.Failed("poll", errLocked)
		time.Sleep(time.Minute)
		progress.Failed("poll", errLocked)
		if progress.Err() == nil {
			t.Fatal("polls have failed for a minute, but the member is ready")
		}
		w := sweeper{server: m.server, watch: idleWatch{}}
		if err := w.look(t.Context(), []*Member{m}); err != nil {
			t.Fatal(err)
		}
		if err := progress.Err(); err != nil {
			t.Errorf("after a sweep: %v", err)
		}
		if next, err := m.bind(3); err != nil || readiness.Of(next.relay) != progress {
			t.Errorf("the member's next relay has another progress (%v)", err)
		}
	})
}

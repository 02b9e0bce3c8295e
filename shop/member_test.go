package shop

import (
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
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

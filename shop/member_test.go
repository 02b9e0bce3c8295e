package shop

import (
	"context"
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

func TestFailedMemberDoesNotWaitForPollMax(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		db, err := sqlite.Open(filepath.Join(t.TempDir(), "shop.db"))
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		o, err := outbox.New(db, sqlite.New(), outbox.Config{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := o.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		s, err := New(Config{Logger: slog.New(slog.DiscardHandler)}, &Entry{
			Name: "a", DB: db, Dialect: sqlite.New(), Publisher: new(outboxtest.Publisher),
			Relay: relay.Config{PollMin: time.Hour, PollMax: time.Hour},
		})
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })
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

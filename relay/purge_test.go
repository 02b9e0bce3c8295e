package relay_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/discard"
	"github.com/outbox-suite/outbox/relay"
)

const day = 24 * time.Hour

func (c *controlled) wantStored(retention, inbox time.Duration) {
	c.t.Helper()
	got, err := control.ReadSettings(c.t.Context(), engine.Of(c.o).Store, c.o.DB())
	if err != nil || got.Retention != retention || got.InboxRetention != inbox {
		c.t.Errorf("the outbox has stored %+v (error %v), want %v and %v", got, err, retention, inbox)
	}
}

// wantPurgeAt runs a relay until it has purged, and checks the age that it has used.
func (c *controlled) wantPurgeAt(cfg relay.Config, want time.Duration) {
	c.t.Helper()
	c.PurgedAge = 0
	stop := run(c.t, c.o, new(broker), cfg)
	time.Sleep(2 * time.Minute)
	stop()
	if c.PurgedAge != want {
		c.t.Errorf("the relay has purged at %v, want %v", c.PurgedAge, want)
	}
}

func TestRelayFollowsTheStoredRetention(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		c.wantPurgeAt(relay.Config{}, day)
		c.wantStored(0, 0)

		drain(t, c.o, new(broker), relay.Config{Retention: 30 * day, InboxRetention: 90 * day})
		c.wantStored(30*day, 90*day)
		var text bytes.Buffer
		log := relay.NewLog(c.o, relay.LogConfig{Logger: slog.New(slog.NewTextHandler(&text, nil))})
		c.wantPurgeAt(relay.Config{Observer: log}, 30*day)
		if want := "retention=720h0m0s inbox_retention=2160h0m0s"; strings.Count(text.String(), want) != 1 {
			t.Errorf("the log must say %q once:\n%s", want, &text)
		}
		c.wantPurgeAt(relay.Config{Retention: relay.NoRetention}, 30*day)
		c.wantPurgeAt(newRelay(t, c.o, new(broker), relay.Config{}).Config(), 30*day)
		c.wantStored(30*day, 90*day)

		c.wantPurgeAt(relay.Config{Retention: time.Hour}, time.Hour)
		c.wantPurgeAt(relay.Config{}, time.Hour)
	})
}

func TestRunningRelayRestoresItsRetention(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		defer run(t, c.o, new(broker), relay.Config{Retention: 30 * day})()
		time.Sleep(aPoll)
		drain(t, c.o, new(broker), relay.Config{Retention: 2 * day})
		c.wantStored(2*day, 0)
		time.Sleep(2 * time.Minute)
		c.wantStored(30*day, 0)
	})
}

func TestRefusedRelayStoresNoRetention(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		c.contend(discard.New(), relay.Config{Retention: 30 * day})
		time.Sleep(aPoll)
		stray := c.contend(toStdout(t), relay.Config{Retention: time.Minute})
		time.Sleep(2 * aPoll)
		stray.wantRefused()
		c.wantStored(30*day, 0)
	})
}

// A relay that waits for its rival must not purge with a retention that it could not store.
func TestWaitingRelayStoresNoRetention(t *testing.T) {
	level.Large(t)
	withControls(t, 2, func(t *testing.T, c *controlled) {
		c.contend(discard.New(), relay.Config{Retention: 30 * day, PurgeEvery: day})
		time.Sleep(aPoll)
		c.contend(toStdout(t), relay.Config{Retention: time.Minute, TakeOver: "discard"})
		time.Sleep(time.Hour)
		c.wantStored(30*day, 0)
		c.Mu.Lock()
		defer c.Mu.Unlock()
		if c.Purges > 0 {
			t.Errorf("it has purged at %v", c.PurgedAge)
		}
	})
}

func TestShortRunPurges(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, o := openTended(t)
		s.OldRows = 2500
		drain(t, o, new(broker), relay.Config{InboxRetention: 7 * day})
		if inbox := time.Duration(s.inboxAge.Load()); s.OldRows != 0 || s.PurgedAge != day || inbox != 7*day {
			t.Errorf("%d rows are left by a purge at %v, and at %v in the inbox; want 0, a day and a week", s.OldRows, s.PurgedAge, inbox)
		}
		drain(t, o, new(broker), relay.Config{})
		if s.Purges != 1 {
			t.Errorf("two runs in a row have purged %d times, want once", s.Purges)
		}
	})
}

// Whatever happens to its purge, a short run ends soon, and before its caller's deadline.
func TestPurgeDoesNotHoldUpAShortRun(t *testing.T) {
	for name, c := range map[string]struct{ batch, deadline, most time.Duration }{
		"endless":           {time.Second, time.Hour, 6 * time.Second},
		"hangs":             {time.Hour, time.Hour, 11 * time.Second},
		"endless, in haste": {100 * time.Millisecond, 2 * time.Second, time.Second},
		"hangs, in haste":   {time.Hour, 2 * time.Second, 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				m := newMemory(1)
				m.OldRows = 1 << 30
				m.Around = func(ctx context.Context, op string, _ int, do func() error) error {
					if op == "purge" && !backoff.Sleep(ctx, c.batch) {
						return ctx.Err()
					}
					return do()
				}
				ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
				defer cancel()
				began := time.Now()
				err := newRelay(t, m.open(t), new(broker), relay.Config{UntilEmpty: true}).Run(ctx)
				if took := time.Since(began); err != nil || took > c.most || m.Purges != 1 {
					t.Errorf("Run returned %v after %v and %d purges, want nil within %v and one", err, took, m.Purges, c.most)
				}
			})
		})
	}
}

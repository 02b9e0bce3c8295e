package relay_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// wantLog runs a relay for d, and checks the log lines between its start and its stop.
func wantLog(t *testing.T, o *outbox.Outbox, p relay.Publisher, d time.Duration, want ...string) {
	t.Helper()
	var out bytes.Buffer
	stop := run(t, o, p, relay.Config{Observer: relay.NewLog(o, relay.LogConfig{Logger: slog.New(slog.NewTextHandler(&out, nil))})})
	time.Sleep(d)
	stop()
	var got []string
	for _, m := range regexp.MustCompile(`msg="([^":]*)`).FindAllStringSubmatch(out.String(), -1) {
		got = append(got, m[1])
	}
	if !slices.Equal(got[1:len(got)-1], want) {
		t.Errorf("the log is\n%swant %q", &out, want)
	}
}

func TestOutageIsOneLineAMinute(t *testing.T) {
	for _, failing := range []string{"", "claim"} {
		bubble.Test(t, func(t *testing.T) {
			m, began := newMemory(1), time.Now()
			m.Fail = func(op string) error {
				if (failing == "" || op == failing) && time.Since(began) < 150*time.Second {
					return classError(dialect.Transient)
				}
				return nil
			}
			o := m.open(t)
			m.enqueue(t, o, outbox.Message{})
			wantLog(t, o, &broker{}, 5*time.Minute,
				"database operation failed", "database is still failing", "database is still failing", "database is back")
		})
	}
}

func TestRunningRelayChecksAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m, began := newMemory(1), time.Now()
		m.OnInspect = func() error {
			if since := time.Since(began); since > time.Second && since < 3*time.Minute {
				return classError(dialect.Missing)
			}
			return nil
		}
		wantLog(t, m.open(t), &broker{}, 5*time.Minute, "database is not ready", "database is ready again")
	})
}

type probed struct {
	broker
	probe func(context.Context) (relay.Broker, error)
}

func (p *probed) Probe(ctx context.Context) (relay.Broker, error) { return p.probe(ctx) }

func TestBrokerIsProbed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const away = "broker is not ready, messages wait for it"
		o := newMemory(1).open(t)
		wantLog(t, o, &probed{probe: func(context.Context) (relay.Broker, error) {
			return relay.Broker{Summary: "a broker", Warnings: []string{"it keeps nothing"}}, nil
		}}, time.Minute, "broker is ready", "broker needs attention")
		wantLog(t, o, &probed{probe: func(ctx context.Context) (relay.Broker, error) {
			<-ctx.Done()
			return relay.Broker{}, ctx.Err()
		}}, time.Minute, away)
		wantLog(t, o, &probed{probe: func(context.Context) (relay.Broker, error) { panic("oh") }}, time.Minute, away)
	})
}

// tended is an in-memory engine with an inbox. It refuses every heartbeat.
type tended struct {
	*memory
	inboxAge atomic.Int64
}

func (s *tended) Bind(dialect.Tables) (dialect.Store, error)         { return s, nil }
func (s *tended) Withdraw(context.Context, dialect.DB, string) error { return nil }

func (s *tended) Announce(context.Context, dialect.DB, string, time.Duration) error {
	return errors.New("permission denied")
}

func (s *tended) PurgeInbox(_ context.Context, _ dialect.DB, age time.Duration, _ int) (int, error) {
	s.inboxAge.Store(int64(age))
	return 0, nil
}

func openTended(t *testing.T) (*tended, *outbox.Outbox) {
	t.Helper()
	s := &tended{memory: newMemory(1)}
	return s, s.openAs(t, s)
}

func TestRefusedHeartbeatIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, o := openTended(t)
		b, e := &broker{}, &events{}
		ids := s.enqueue(t, o, outbox.Message{})
		defer run(t, o, b, relay.Config{Observer: e, Heartbeat: time.Minute})()
		time.Sleep(2 * time.Hour)
		b.wantAccepted(t, ids...)
		if n := count[relay.Unlisted](e); n < 100 {
			t.Errorf("got %d Unlisted events in two hours, want one for each heartbeat", n)
		}
		if s.inboxAge.Load() != 0 {
			t.Error("the inbox was purged without InboxRetention")
		}
	})
}

func TestInboxIsPurgedAfterItsGrace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const week = 7 * 24 * time.Hour
		s, o := openTended(t)
		if _, err := relay.New(o, &broker{}, relay.Config{InboxRetention: week - 1}); !errors.Is(err, outbox.ErrInvalid) {
			t.Errorf("a retention below a week: %v, want ErrInvalid", err)
		}
		defer run(t, o, &broker{}, relay.Config{InboxRetention: week})()
		time.Sleep(59 * time.Minute)
		early := s.inboxAge.Load()
		time.Sleep(3 * time.Minute)
		if late := time.Duration(s.inboxAge.Load()); early != 0 || late != week {
			t.Errorf("purged at age %v in the first hour and %v after it, want no purge and then a week", early, late)
		}
	})
}

// A consumer sets no age of its own by default.
func TestInboxPurgeFollowsTheStoredAge(t *testing.T) {
	level.Long(t, "polls for hours of virtual time")
	bubble.Test(t, func(t *testing.T) {
		s, o := openTended(t)
		want := func(own, want time.Duration) {
			t.Helper()
			s.inboxAge.Store(0)
			stop := run(t, o, &broker{}, relay.Config{InboxRetention: own})
			time.Sleep(2 * time.Hour)
			stop()
			if got := time.Duration(s.inboxAge.Load()); got != want {
				t.Errorf("with %v, the relay has purged the inbox at %v, want %v", own, got, want)
			}
		}
		want(control.StoredInboxRetention, 30*day)
		want(90*day, 90*day)
		want(control.StoredInboxRetention, 90*day)
		want(0, 0)
	})
}

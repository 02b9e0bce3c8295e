package receive_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// These tests sleep in virtual time, which begins at 2000-01-01T00:00:00Z.

func (f *fixture) wantLoss(parts ...string) {
	f.t.Helper()
	losses := f.losses()
	if len(losses) != 1 {
		f.t.Fatalf("got the losses %+v, want one", losses)
	}
	for _, part := range parts {
		if text := losses[0].Finding(shell.Place{}); !strings.Contains(text, part) {
			f.t.Errorf("the loss lacks %q: %s", part, text)
		}
	}
}

func TestLostCommitsAreReported(t *testing.T) {
	for name, afterwards := range map[string]func(f *fixture, restore func()){
		"idle":     func(*fixture, func()) { time.Sleep(time.Minute) },
		"stopping": func(f *fixture, _ func()) { f.stop() },
		"busy": func(f *fixture, _ func()) {
			for n := range 50 {
				f.store(step(f.t, "later", n))
			}
			time.Sleep(time.Minute)
		},
		"the notice is lost too": func(_ *fixture, restore func()) {
			time.Sleep(time.Minute + time.Second)
			restore()
			time.Sleep(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := start(t, receive.Config{})
				f.store(step(t, "k", 0))
				restore := f.backUp()
				for n := range 41 {
					time.Sleep(2 * time.Second)
					f.store(step(t, "k", n+1))
				}
				restore()
				afterwards(f, restore)
				f.wantLoss("from 2000-01-01T00:00:02Z to 2000-01-01T00:01:22Z")
			})
		})
	}
}

func TestLostDirectDeliveriesNameTheirCatchUp(t *testing.T) {
	level.Long(t, "commits over two thousand transactions")
	bubble.Test(t, func(t *testing.T) {
		f := &fixture{t: t, o: outboxtest.New(t, outbox.Config{})}
		r, err := receive.New(f.o, receive.Config{})
		f.must(err)
		defer r.Close()
		restore := f.backUp()
		for n := range 2100 { // more than the receiver keeps apart
			m := relay.Message{Message: outbox.Message{ID: uuid.New(), Topic: "t", Type: "t"}, CreatedAt: time.Now()}
			if n == 2 { // a delayed message does not widen the span
				m.CreatedAt = m.CreatedAt.Add(-time.Hour)
			}
			f.must(errors.Join(r.Publish(t.Context(), []relay.Message{m})...))
		}
		time.Sleep(time.Minute + time.Second)
		restore()
		time.Sleep(time.Minute)
		f.wantLoss("outbox catch-up --from PRODUCER --topic TOPIC --since 1999-12-31T23:59:00Z", "no earlier commit")
	})
}

func TestKeptCommitsRaiseNoAlarm(t *testing.T) {
	for name, event := range map[string]func(*fixture){
		"a failover that loses nothing": func(f *fixture) { f.backUp()() },
		"a handler's record":            func(f *fixture) { f.exec("UPDATE outbox_inbox SET consumer = 'outbox'; DELETE FROM outbox") },
		"an early purge":                func(f *fixture) { f.drain(); f.exec("DELETE FROM outbox_inbox") },
		"a redelivery": func(f *fixture) {
			f.exec("DELETE FROM outbox_inbox; DELETE FROM outbox")
			f.store(step(f.t, "k", 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := start(t, receive.Config{})
				f.store(step(t, "k", 1))
				event(f)
				time.Sleep(time.Minute)
				if losses := f.losses(); len(losses) > 0 {
					t.Errorf("got the losses %+v", losses)
				}
			})
		})
	}
}

// A check reads the inbox again before it reports a loss.
func TestSecondReadOfTheInbox(t *testing.T) {
	for name, c := range map[string]struct {
		before func(redeliver func()) error
		losses int
	}{
		"finds a redelivery": {func(redeliver func()) error { redeliver(); return nil }, 0},
		"fails":              {func(func()) error { return errors.New("no answer") }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var redeliver atomic.Pointer[func()]
				var reads atomic.Int32
				f := startHooked(t, func(s sqlhook.Statement) error {
					readsReceipt := s.Kind == "query" && strings.Contains(fmt.Sprint(s.Args), frozen.Receipts)
					if readsReceipt && redeliver.Load() != nil && reads.Add(1) == 2 {
						return c.before(*redeliver.Load())
					}
					return nil
				})
				f.store(step(t, "k", 1))
				redeliver.Store(new(f.backUp()))
				f.exec("DELETE FROM outbox_inbox; DELETE FROM outbox")
				time.Sleep(time.Minute)
				if got := len(f.losses()); got != c.losses {
					t.Errorf("got %d losses, want %d", got, c.losses)
				}
			})
		})
	}
}

func TestStopDuringSlowCheck(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		restore := f.backUp()
		f.store(step(t, "k", 1))
		restore()
		time.Sleep(4 * time.Second) // the first check is due after five
		writer, err := f.o.DB().BeginTx(t.Context(), nil)
		f.must(err)
		_, err = writer.ExecContext(t.Context(), "DELETE FROM outbox_done") // takes the write lock
		f.must(err)
		time.AfterFunc(3*time.Second, func() { _ = writer.Rollback() })
		time.Sleep(2 * time.Second)
		f.stop()
		f.wantLoss()
	})
}

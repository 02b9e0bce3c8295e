package receive_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func TestLimitIsLogged(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fixture{t: t, o: outboxtest.New(t, outbox.Config{Prefix: "billing"}), log: new(cmdtest.Buffer)}
		r, err := receive.New(f.o, receive.Config{MaxBacklog: 1, Logger: slog.New(slog.NewTextHandler(f.log, nil))})
		f.must(err)
		defer r.Close()
		for _, s := range []struct {
			name          string
			after         time.Duration
			handled       bool
			reached, left int
		}{
			{"room", 0, false, 0, 0},
			{"full", 0, false, 1, 0},
			{"room again", 0, true, 1, 1},
			{"full within a minute", 0, false, 1, 1},
			{"room within a minute", 0, true, 1, 1},
			{"full once more", 0, false, 1, 1},
			{"still full after a minute", time.Minute, false, 2, 1},
			{"still full after two", time.Minute, false, 2, 1},
			{"room at last", 0, true, 2, 2},
		} {
			time.Sleep(s.after)
			if s.handled {
				f.exec("DELETE FROM billing")
			}
			r.Publish(t.Context(), []relay.Message{{Message: outbox.Message{ID: uuid.New(), Topic: "t", Type: "t"}}})
			reached := strings.Count(f.log.String(), `WARN msg="backlog is at its limit`)
			left := strings.Count(f.log.String(), `INFO msg="backlog is below its limit`)
			if reached != s.reached || left != s.left {
				t.Fatalf("%s: want %d lines at the limit and %d below it, got\n%s", s.name, s.reached, s.left, f.log)
			}
		}
		if want := "`outbox status --prefix billing`"; !strings.Contains(f.log.String(), want) {
			t.Errorf("the log does not name %s:\n%s", want, f.log)
		}
	})
}

func TestLittleRoomIsLoggedOnlyIfItLasts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{MaxBacklog: 10})
		for n := range 10 {
			f.store(step(t, "k", n+1))
		}
		waiting := f.offer(step(t, "k", 11))
		time.Sleep(time.Minute)
		f.exec("DELETE FROM outbox WHERE seq = 1")
		f.must(<-waiting)
		for _, want := range []bool{false, true} {
			if strings.Contains(f.log.String(), "below its limit") != want {
				t.Errorf("the log has the all-clear: got %v, want %v", !want, want)
			}
			time.Sleep(10 * time.Second)
		}
	})
}

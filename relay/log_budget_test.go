package relay_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/relay"
)

func messageOfType(name string) relay.Message {
	return relay.Message{Message: outbox.Message{ID: uuid.New(), Topic: "t", Type: name}}
}

func textLog(t *testing.T) (*relay.Log, *strings.Builder) {
	t.Helper()
	out := new(strings.Builder)
	return relay.NewLog(newMemory(1).open(t), relay.LogConfig{Logger: slog.New(slog.NewTextHandler(out, nil))}), out
}

func TestLogNamesDeadLettersDuringAFlood(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, out := textLog(t)
		no := errors.New("no")
		for i := range 1000 {
			l.Observe(relay.Failed{Message: messageOfType(fmt.Sprint(i)), Counted: true, Err: no})
		}
		for name := range strings.FieldsSeq(strings.Repeat("mail ", 10) + strings.Repeat("payment ", 3)) {
			m := messageOfType(name)
			l.Observe(relay.Died{Message: m, Err: no})
			if !strings.Contains(out.String(), m.ID.String()) {
				t.Fatalf("the log lacks a dead %s:\n%s", name, out)
			}
		}
	})
}

func TestLogKeepsItsBudget(t *testing.T) {
	for name, c := range map[string]struct {
		event func(relay.Message, error) relay.Event
		want  int // lines in three minutes, besides the counts
	}{
		"dead":     {func(m relay.Message, err error) relay.Event { return relay.Died{Message: m, Err: err} }, 60},
		"attempts": {func(m relay.Message, err error) relay.Event { return relay.Failed{Message: m, Counted: true, Err: err} }, 30},
		"breakers": {func(m relay.Message, err error) relay.Event { return relay.BreakerOpened{Topic: m.Type, Err: err} }, 15},
		"outage": {func(m relay.Message, err error) relay.Event {
			return relay.Failed{Message: m, Err: relay.Unavailable(err)}
		}, 1},
	} {
		bubble.Test(t, func(t *testing.T) {
			l, lines := jsonLog(t, slog.LevelInfo)
			const n = 360
			for i := range n {
				unique := strings.Repeat("x", i+1)
				l.Observe(c.event(messageOfType(unique), errors.New(unique)))
				time.Sleep(3 * time.Minute / n)
			}
			l.Flush()
			own, counted := 0, 0
			for _, line := range lines() {
				counted += line.Repeats
				if line.Repeats == 0 {
					own++
				}
			}
			if own != c.want || own+counted != n {
				t.Errorf("%s: %d lines and %d repeats, want %d lines and %d in all", name, own, counted, c.want, n)
			}
		})
	}
}

// Thirty types fail all the time. A rare failure never comes first or last in its minute.
func TestLogShowsARareFailure(t *testing.T) {
	for name, event := range map[string]func(relay.Message, error) relay.Event{
		"dead":    func(m relay.Message, err error) relay.Event { return relay.Died{Message: m, Err: err} },
		"attempt": func(m relay.Message, err error) relay.Event { return relay.Failed{Message: m, Counted: true, Err: err} },
		"breaker": func(m relay.Message, err error) relay.Event { return relay.BreakerOpened{Topic: m.Type, Err: err} },
		"panic": func(m relay.Message, err error) relay.Event {
			return relay.Attempted{Messages: []relay.Message{m}, Errors: []error{&relay.PanicError{Value: err}}}
		},
	} {
		bubble.Test(t, func(t *testing.T) {
			l, out := textLog(t)
			for hour := range 2 {
				out.Reset()
				for second := range 3600 {
					l.Observe(event(messageOfType(fmt.Sprint(second%30)), fmt.Errorf("request %s failed", uuid.New())))
					if second%60 == 45 {
						l.Observe(event(messageOfType("payment"), errors.New("the ledger is closed")))
					}
					time.Sleep(time.Second)
				}
				if !strings.Contains(out.String(), "the ledger is closed") {
					t.Errorf("%s: the log of hour %d lacks the rare error", name, hour)
				}
			}
		})
	}
}

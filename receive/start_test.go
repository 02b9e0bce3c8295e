package receive_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// rewinding is a source that passes its start to a function, and then waits.
type rewinding struct {
	start time.Time
	began func(time.Time)
}

func (rewinding) String() string { return "a log" }

func (s rewinding) StartingAt(t time.Time) receive.Source { return rewinding{t, s.began} }

func (s rewinding) Receive(ctx context.Context, _ receive.Sink) error {
	s.began(s.start)
	<-ctx.Done()
	return nil
}

func TestStartNeverMovesForward(t *testing.T) {
	o, day := outboxtest.New(t, outbox.Config{}), func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	for _, c := range []struct {
		name        string
		given, want time.Time
		isNew       bool
	}{
		{"billing", day(5), day(5), true},
		{"billing", day(9), day(5), false},
		{"billing", day(2), day(2), false},
		{"billing", time.Time{}, time.Time{}, false},
		{"renamed", day(9), day(9), true},
	} {
		var log strings.Builder
		r, err := receive.New(o, receive.Config{Name: c.name, Start: c.given, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var got time.Time
		err = r.Run(ctx, rewinding{began: func(start time.Time) {
			got = start
			stop()
		}})
		if stop(); err != nil || !got.Equal(c.want) || strings.Contains(log.String(), "if it was only renamed") != c.isNew {
			t.Errorf("%+v: got the start %v and the error %v; the log is:\n%s", c, got, err, &log)
		}
	}
}

func TestSourceWithoutHistoryRefusesAStart(t *testing.T) {
	r, err := receive.New(outboxtest.New(t, outbox.Config{}), receive.Config{Start: time.Now()})
	if err == nil {
		err = r.Run(t.Context(), struct{ receive.Source }{rewinding{}})
	}
	if !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), "a log cannot start at a time") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestNewConsumerOfAQueueNamesTheReplay(t *testing.T) {
	o := outboxtest.New(t, outbox.Config{})
	for _, isNew := range []bool{true, false} {
		var log strings.Builder
		r, err := receive.New(o, receive.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		err = r.Run(ctx, struct{ receive.Source }{rewinding{began: func(time.Time) { stop() }}})
		stop()
		if err != nil || strings.Contains(log.String(), "outbox catch-up") != isNew {
			t.Errorf("new: %t: got the error %v; the log is:\n%s", isNew, err, &log)
		}
	}
}

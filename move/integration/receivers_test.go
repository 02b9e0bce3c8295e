package integration_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/move"
	"github.com/outbox-suite/outbox/receive"
)

// history is a source without messages, which passes its start to a function.
type history struct {
	start time.Time
	began func(time.Time)
}

func (history) String() string { return "a log" }

func (h history) StartingAt(t time.Time) receive.Source { return history{t, h.began} }

func (h history) Receive(ctx context.Context, _ receive.Sink) error {
	h.began(h.start)
	<-ctx.Done()
	return nil
}

func TestMovedConsumerIsNotNew(t *testing.T) {
	for i, source := range engines {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			from, to := newBox(t, source), newBox(t, engines[(i+1)%len(engines)])
			run := func(box *outbox.Outbox, name string, day, wantDay int, isNew bool) {
				t.Helper()
				var log strings.Builder
				start := time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC)
				r, err := receive.New(box, receive.Config{Name: name, Start: start, Logger: slog.New(slog.NewTextHandler(&log, nil))})
				must(t, err)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				must(t, r.Run(ctx, history{began: func(at time.Time) {
					start = at
					stop()
				}}))
				if start.Day() != wantDay || strings.Contains(log.String(), "consumer is new") != isNew {
					t.Errorf("%s starts at %v, want day %d and new: %t; the log is:\n%s", name, start, wantDay, isNew, &log)
				}
			}
			run(from, "billing", 1, 1, true)
			_, err := move.Run(t.Context(), from, to, move.Config{})
			must(t, err)
			if list, err := to.Receivers(t.Context()); len(list) != 1 || list[0].Running {
				t.Errorf("the target lists %+v, %v, want one stopped receiver", list, err)
			}
			run(to, "billing", 2, 1, false)
			run(to, "renamed", 2, 2, true)
		})
	}
}

package startup_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/startup"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/memory"
)

var (
	errAway    error = memory.Error(dialect.Transient)
	errSetting       = fmt.Errorf("a wrong setting: %w", errAway)
)

type judging struct{ dialect.Dialect }

func (judging) Misconfigured(err error) bool { return errors.Is(err, errSetting) }

var engine = judging{memory.New(1)}

func TestTryWaitsOnlyForWhatMayPass(t *testing.T) {
	for name, c := range map[string]struct {
		err   error
		waits bool
	}{
		"refused":         {errAway, true},
		"cut off":         {memory.Error(dialect.OutcomeUnknown), true},
		"locked":          {memory.Error(dialect.Conflict), true},
		"wrong password":  {memory.Error(dialect.Other), false},
		"no tables":       {memory.Error(dialect.Missing), false},
		"replica":         {memory.Error(dialect.ReadOnly), false},
		"engine knows":    {errSetting, false},
		"impossible port": {errors.Join(errAway, &net.OpError{Op: "dial", Err: &net.AddrError{}}), false},
		"TLS alert":       {errors.Join(errAway, &net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}), false},
	} {
		for _, wait := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", wait), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					tries, failures := 0, 0
					err := startup.Try(t.Context(), wait, engine, func(context.Context) error {
						if tries++; tries <= 100 {
							return c.err
						}
						return nil
					}, func(error) { failures++ })
					if wait && c.waits && (err != nil || failures != 100) {
						t.Errorf("got %v after %d failures, want nil after 100", err, failures)
					}
					if (!wait || !c.waits) && (!errors.Is(err, c.err) || tries != 1 || failures != 0) {
						t.Errorf("got %v after %d tries and %d reports, want the first error and no report", err, tries, failures)
					}
				})
			})
		}
	}
}

// A silent connection ends its try, whatever error the driver makes of that.
func TestTryOutlastsSilence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		back := time.Now().Add(time.Second)
		err := startup.Try(t.Context(), true, engine, func(ctx context.Context) error {
			if time.Now().After(back) {
				return nil
			}
			<-ctx.Done()
			return errors.New("bad connection")
		}, func(error) {})
		if late := time.Since(back); err != nil || late > time.Minute {
			t.Errorf("got %v, %v after the database came back; want nil within a minute", err, late)
		}
	})
}

// A long outage costs one line a minute, and a stop returns the outage's error.
func TestLongOutage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var log strings.Builder
		var gap time.Duration
		last := time.Now()
		err := startup.Try(ctx, true, engine, func(ctx context.Context) error {
			gap = max(gap, time.Since(last))
			select {
			case <-time.After(50 * time.Second):
				last = time.Now()
				return errAway
			case <-ctx.Done():
				return ctx.Err()
			}
		}, startup.Warn(ctx, slog.New(slog.NewTextHandler(&log, nil))))
		if lines := strings.Count(log.String(), "waiting for the database"); !errors.Is(err, errAway) || gap > 5*time.Second || lines < 30 || lines > 60 {
			t.Errorf("got %v, pauses of up to %v and %d lines; want the outage's error, at most 5s, and 30 to 60 lines", err, gap, lines)
		}
	})
}

// Package startup waits for a database that is slow or away when a service, relay or receiver starts.
// It also warns if the engine lacks an interface that guards against a risk.
package startup

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

const (
	shortestDelay = 100 * time.Millisecond
	longestDelay  = 5 * time.Second
	// longestTry ends a try whose connection has gone silent.
	longestTry = time.Minute
)

// Try calls try and returns its error. If wait is true, it repeats the call while the database is slow or away,
// and passes each such error to failed. When ctx ends, it returns the last of them.
func Try(ctx context.Context, wait bool, d dialect.Dialect, try func(context.Context) error, failed func(error)) error {
	if !wait {
		return try(ctx)
	}
	var last error
	for n := 1; ; n++ {
		call, cancel := context.WithTimeout(ctx, longestTry)
		err := try(call)
		late := call.Err() != nil
		cancel()
		switch {
		case err == nil, !late && !away(d, err):
			return err
		case ctx.Err() != nil && last != nil:
			return last
		case ctx.Err() != nil:
			return err
		}
		last = err
		failed(err)
		if !backoff.Sleep(ctx, backoff.Shared.Delay(n, shortestDelay, longestDelay)) {
			return err
		}
	}
}

// away reports whether err may pass without a change of settings. An unknown host name may: a
// container's name resolves only once it runs.
func away(d dialect.Dialect, err error) bool {
	if judge, ok := d.(optional.Judge); ok && judge.Misconfigured(err) || errors.As(err, new(*net.AddrError)) {
		return false
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" { // the server refuses our side of TLS
		return false
	}
	class := d.Classify(err)
	return class == dialect.Transient || class == dialect.OutcomeUnknown || class == dialect.Conflict
}

// Warn returns a function for [Try] that logs the first error, and then one a minute.
func Warn(ctx context.Context, log *slog.Logger) func(error) {
	var next time.Time
	return func(err error) {
		if now := time.Now(); !now.Before(next) {
			next = now.Add(time.Minute)
			log.WarnContext(ctx, "waiting for the database", "error", err)
		}
	}
}

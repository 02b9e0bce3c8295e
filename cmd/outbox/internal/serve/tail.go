package serve

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/postgres/tail"
)

// tailPool returns the pool from which to read the log of o. It does not connect.
func tailPool(p *cli.Process, o *database.Opened) (db *sql.DB, release func(), err error) {
	if o.Dialect().Name() != "postgres" {
		return nil, nil, cli.Usagef("tail is set, but %s has no log that a relay can read: leave it out, polling finds every message", o.Dialect().Name())
	}
	dsn := p.Getenv("OUTBOX_TAIL_DSN")
	if dsn == "" {
		return o.DB(), func() {}, nil
	}
	db, err = database.OpenPostgres(database.TrimDSN(dsn))
	if err != nil {
		return nil, nil, cli.Usagef("OUTBOX_TAIL_DSN: %w", err)
	}
	return db, func() { _ = db.Close() }, nil
}

// tailFrom wakes a relay from the write-ahead log until stop is called. It passes events to
// watch.
func tailFrom(ctx context.Context, p *cli.Process, o *database.Opened, wake func(), log *slog.Logger, watch func(tail.Event)) (stop func(), err error) {
	db, release, err := tailPool(p, o) //nolint:contextcheck // it does not connect
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	stop = func() {
		cancel()
		running.Wait()
		release()
	}
	t, err := tail.New(db, o.Tables(), wake, tail.Config{Observe: func(e tail.Event) {
		watch(e) // first, so that the metrics agree with the log
		logTail(ctx, log, e)
	}})
	if err == nil {
		_ = tail.Publish(ctx, o.DB(), o.Tables()) // if this fails, Check names the remedy
		err = t.Check(ctx)
	}
	// If the tail would become a synchronous standby, it only warns and waits. The relay polls meanwhile.
	if err != nil && !errors.Is(err, tail.ErrSynchronous) {
		stop()
		return nil, err
	}
	running.Go(func() { t.Run(ctx) })
	return stop, nil
}

// muchBehind is the lag, in bytes, that triggers a warning.
const muchBehind = 64 << 20

func logTail(ctx context.Context, log *slog.Logger, e tail.Event) {
	switch e := e.(type) {
	case tail.Streaming:
		log.Info("log is read", "slot", e.Slot)
	case tail.Lost:
		log.Warn("log is not read, polling goes on", "wait", e.Wait, "error", e.Err)
	case tail.Watched:
		level := slog.LevelDebug
		if e.Behind > muchBehind || e.Status == "unreserved" || e.Status == "lost" {
			level = slog.LevelWarn
		}
		log.Log(ctx, level, "log position", "slot", e.Slot, "behind", e.Behind, "retained", e.Retained, "status", e.Status)
	case tail.Unwatched:
		log.Warn("log position is unknown", "error", e.Err)
	}
}

// tailGauges holds a tail's latest values for the metrics.
type tailGauges struct{ streaming, behind, retained atomic.Int64 }

func (g *tailGauges) observe(e tail.Event) {
	switch e := e.(type) {
	case tail.Streaming:
		g.streaming.Store(1)
	case tail.Lost: // the slot is gone too
		g.streaming.Store(0)
		g.behind.Store(0)
		g.retained.Store(0)
	case tail.Watched:
		g.behind.Store(e.Behind)
		g.retained.Store(e.Retained)
	case tail.Unwatched:
	}
}

// export registers the gauges as metrics.
func (g *tailGauges) export(provider metric.MeterProvider) error {
	m := provider.Meter("github.com/outbox-suite/outbox/cmd/outbox")
	for _, v := range []struct {
		name, unit, description string
		value                   *atomic.Int64
	}{
		{"outbox.tail.streaming", "{tail}", "Whether the write-ahead log is read: 1, or 0 while the relay polls alone.", &g.streaming},
		{"outbox.tail.behind", "By", "How much of the log was written and not read yet.", &g.behind},
		{"outbox.tail.retained", "By", "How much of the log the server keeps for the relay's slot.", &g.retained},
	} {
		if _, err := m.Int64ObservableGauge(v.name, metric.WithUnit(v.unit), metric.WithDescription(v.description),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				o.Observe(v.value.Load())
				return nil
			})); err != nil {
			return fmt.Errorf("metric %s: %w", v.name, err)
		}
	}
	return nil
}

package serve

import (
	"context"
	"flag"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/telemetry"
	"github.com/outbox-suite/outbox/ui"
)

// single is a fleet of one relay.
type single struct {
	*host
	o         *database.Opened
	publisher relay.Publisher
	target    io.Closer // the publisher's database, if it has one
	gauges    tailGauges

	// The remaining fields are set only with --http.
	observer relay.Observer // feeds the pulse and the metrics
	pulse    *pulse
	running  atomic.Pointer[relay.Relay] // nil until run has made it
}

func (s *single) open() (err error) {
	s.o, err = s.Target.Prepare(s.p)
	if err != nil {
		return err
	}
	if err := s.bound(); err != nil {
		return err
	}
	opened, err := broker.Open(s.p, s.Publish, s.Source, &s.Relay, s.logger)
	if err != nil {
		return err
	}
	if broker.IsDatabase(s.Publish) {
		s.target, _ = opened.(io.Closer)
	}
	server := database.Server{DSN: s.Target.DSN, Engine: s.o.Engine, DB: s.o.DB()}
	s.publisher, err = broker.From(opened, broker.Origin{Server: server, Tables: s.Target, Log: s.logger, Refused: s.stop})
	if err != nil {
		return err
	}
	if _, err := relay.New(s.o.Outbox, s.publisher, s.Relay); err != nil || !s.Tail {
		return err
	}
	_, release, err := tailPool(s.p, s.o)
	if err == nil {
		release()
	}
	return err
}

func (s *single) connect(ctx context.Context) error { return s.o.Connect(ctx, s.Target) }

// bound sizes the pool so that the relay opens at most --connections connections, counting those outside the pool.
func (s *single) bound() error {
	if s.Connections == 0 {
		// Each worker needs two connections, because it renews its lease while it reads or settles.
		// The others are for polls, purges and HTTP.
		s.o.Reserve(2*s.Relay.Workers + 12)
		return nil
	}
	pool, least, uses := s.Connections, 1, "one to deliver"
	if s.Relay.Listen { // listening occupies one of the pool's connections
		least, uses = least+1, uses+", one for --listen"
	}
	if s.Tail {
		pool, least, uses = pool-1, least+1, uses+", one for --tail"
	}
	if s.Tail && s.p.Getenv("OUTBOX_TAIL_DSN") != "" {
		pool, least, uses = pool-1, least+1, uses+", one more for OUTBOX_TAIL_DSN"
	}
	if s.Connections < least {
		return cli.Usagef("connections is %d, but this relay needs %d (%s): give more, or leave out an option", s.Connections, least, uses)
	}
	s.o.Limit(pool)
	return nil
}

func (s *single) close() {
	if s.target != nil {
		_ = s.target.Close() // no write is pending
	}
	if s.o != nil {
		s.o.Close()
	}
}

func (s *single) measure(site *site) error {
	site.registry.MustRegister(collectors.NewDBStatsCollector(s.o.DB(), "outbox"))
	cfg := s.telemetry(s.Publish)
	cfg.MeterProvider = site.provider
	metrics, err := telemetry.New(cfg)
	if err != nil {
		return err
	}
	s.pulse = newPulse(s.Relay)
	s.observer = relay.Observers(s.pulse, metrics)
	site.unwatch, err = telemetry.WatchTables(s.o.Outbox, cfg)
	if err != nil || !s.Tail {
		return err
	}
	return s.gauges.export(site.provider)
}

func (s *single) page(_ context.Context, cfg ui.Config) (webPage, error) {
	cfg.Flags = s.o.PageFlags()
	page, err := ui.New(s.o.Outbox, cfg)
	return page, cli.Usage(err)
}

func (s *single) run(ctx context.Context) (err error) {
	events := relay.NewLog(s.o.Outbox, relay.LogConfig{Logger: s.logger, Keys: s.LogKeys, Flags: strings.TrimSpace(s.o.Flags())})
	if s.site == nil && s.traces != nil {
		s.observer, err = telemetry.New(s.telemetry(s.Publish)) //nolint:contextcheck // metrics belong to no request
		if err != nil {
			return err
		}
	}
	s.Relay.Observer = relay.Observers(&s.tally, events)
	if s.observer != nil {
		s.Relay.Observer = relay.Observers(&s.tally, events, s.observer)
	}
	r, err := relay.New(s.o.Outbox, broker.StopWhenClosed(s.publisher, s.stop), s.Relay)
	if err != nil {
		return err
	}
	if s.site != nil {
		_ = r.Ready(ctx) // so that even the first request to /readyz knows how long a backlog has stood
		s.running.Store(r)
	}
	began := time.Now()
	if s.Tail {
		var stop func()
		if err := s.try(ctx, func(context.Context) (err error) { // the tail outlives the try
			stop, err = tailFrom(ctx, s.p, s.o, r.Wake, s.logger, s.gauges.observe)
			return err
		}); err != nil {
			if ctx.Err() != nil {
				return s.stopped(ctx, began, s.o.Flags())
			}
			return err
		}
		defer stop()
	}
	defer TuneCollector(s.p.Getenv, s.Relay.Workers, s.Relay.BatchBytes)()
	s.logger.InfoContext(ctx, "database is ready", "engine", s.o.Dialect().Name(), "server", s.o.Found.Server, "schema", s.o.Found.Schema, "lanes", s.o.Tables().Lanes)
	broker.LogDestination(ctx, s.logger, s.Relay.Destination)
	s.warnOfInbox(ctx)
	if err := r.Run(ctx); err != nil {
		return err
	}
	events.Flush() //nolint:contextcheck // it only logs
	s.emptied = s.tally.unstopped.Load()
	return s.stopped(ctx, began, s.o.Flags())
}

// warnOfInbox warns if receivers store ids in the outbox's inbox table and the flags say nothing about purging them.
func (s *single) warnOfInbox(ctx context.Context) {
	decided := false
	s.Given.Visit(func(f *flag.Flag) { decided = decided || f.Name == "inbox-retention" })
	if decided {
		return
	}
	call, cancel := context.WithTimeout(ctx, readiness.CheckTimeout)
	defer cancel()
	if receivers, _ := s.o.Receivers(call); len(receivers) > 0 { // the warning is not worth an error
		s.logger.WarnContext(ctx, "the ids of received messages are kept for ever: give --inbox-retention 720h to purge old ones, or 0 to keep them")
	}
}

func (s *single) wake(string) bool {
	s.o.Wake()
	return true
}

func (s *single) stuck() string { return s.pulse.stuck(false) }

func (s *single) unready(ctx context.Context, _ string) string {
	r := s.running.Load()
	if r == nil {
		return "the relay has not polled yet"
	}
	return problemOf(r.Ready(ctx))
}

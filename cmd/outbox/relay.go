package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox/internal/secret"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/file"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/telemetry"
	"github.com/outbox-suite/outbox/ui"
)

var relayCommand = command{
	name: "relay", summary: "publish messages, until stopped or until there are none",
	help: `
Claims lanes, publishes their messages in order per key and settles them. Any
number of relays may run on any number of machines; they share the lanes, and one
that dies loses its lanes when its lease ends. Publishers:

` + publisherForms + `
At startup it probes the broker and logs the result.

With --until-empty it exits with 0 when nothing is ready or due, even if dead, held
or future messages remain. It waits out an unavailable broker, a lost database
connection or a missing privilege; give --timeout to limit the wait. If the database
does not answer at startup, it exits with 1.

SIGINT or SIGTERM stops it gracefully: it claims nothing new, finishes and settles
the work in flight, and exits with 0. A second signal stops it at once.

With --http it serves /metrics for Prometheus, /healthz (503: restart it) and
/readyz (503: it is not delivering). They show no payloads, keys or ids, and need no
password, so choose an address that only trusted clients can reach. It also serves
the page of outbox ui, on loopback or if OUTBOX_UI_TOKEN is set.

With --config it serves all outboxes of a shop file, and follows changes of the file;
see outbox config. With --sleep it sends nothing to an idle database until SIGUSR1,
a POST to /wake, --wake-every or a due message wakes it.

The log goes to standard error. It never shows payloads, and shows keys only with
--log-keys. Webhook requests are signed with OUTBOX_WEBHOOK_SECRETS and carry
OUTBOX_WEBHOOK_AUTHORIZATION as their Authorization header.

Example:
  export OUTBOX_DSN=postgres://app:secret@db/shop
  outbox relay --publish file:out.ndjson --workers 8 --until-empty`,
	setup: func(fs *flag.FlagSet) action {
		var c relayRun
		c.flags(fs)
		return func(ctx context.Context, p *process) error { return (&host{relayRun: &c, p: p}).run(ctx) }
	},
}

// relayRun holds the values of the flags.
type relayRun struct {
	target  target
	cfg     relay.Config
	publish string
	source  string
	http    string
	topics  string
	tail    bool
	timeout time.Duration
	log     logFlags
	logKeys bool

	given            *flag.FlagSet
	config           string
	connections      int
	sleep, wakeEvery time.Duration
}

// flags defines the flags in fs.
func (c *relayRun) flags(fs *flag.FlagSet) {
	c.given = fs
	c.target.flags(fs)
	duration := func(p *time.Duration, name, usage string) {
		fs.Func(name, usage, func(s string) error {
			d, err := time.ParseDuration(s)
			if err != nil || d <= 0 {
				return errors.New("give a duration above 0, for example 500ms or 15s")
			}
			*p = d
			return nil
		})
	}
	// optional is a duration that 0 turns off.
	optional := func(p *time.Duration, off time.Duration, name, advice, usage string) {
		fs.Func(name, usage, func(s string) error {
			d, err := time.ParseDuration(s)
			if err != nil || d < 0 {
				return errors.New("give a duration, for example " + advice)
			}
			*p = cmp.Or(d, off)
			return nil
		})
	}
	fs.StringVar(&c.publish, "publish", "", "the publisher's `URL`: stdout:, file:, discard:, http(s): or a broker; see docs/publishers.md for options")
	fs.StringVar(&c.source, "source", cloudevents.DefaultSource, "the `URI` reference that every CloudEvent has as its source")
	fs.BoolVar(&c.cfg.UntilEmpty, "until-empty", false, "exit with 0 when nothing is ready or due; dead, held and future messages may remain")
	duration(&c.timeout, "timeout", "with --until-empty, give up after this `duration`, stop within --grace, and exit with 1; default: none")
	fs.StringVar(&c.cfg.Owner, "owner", "", "the `name` of this relay, unique among running ones; default: host, process and a random suffix")
	numberFlag(fs, &c.cfg.Workers, "workers", "the `number` of lanes with a backlog served at a time (default 4)")
	numberFlag(fs, &c.cfg.Batch, "batch", "the maximum `number` of messages per batch (default 500)")
	fs.Func("batch-bytes", "the maximum `bytes` of payload and headers per batch (default 16777216)", func(s string) error {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil || n < 1 {
			return errors.New("give a number of bytes above 0")
		}
		c.cfg.BatchBytes = n
		return nil
	})
	duration(&c.cfg.Lease, "lease", "the `duration`, 1s or more, after which other relays take over a dead relay's lanes (default 15s)")
	duration(&c.cfg.Turn, "turn", "the `duration` of one turn in a busy lane (default 2s)")
	duration(&c.cfg.PollMin, "poll-min", "the `duration` of the first pause after a poll that found nothing (default 25ms)")
	duration(&c.cfg.PollMax, "poll-max", "the `duration` of the longest pause between polls (default 1s)")
	fs.BoolVar(&c.cfg.Listen, "listen", false, "also wake up on the engine's notifications, if it has any")
	fs.BoolVar(&c.tail, "tail", false, "also wake up on new messages in PostgreSQL's write-ahead log; see docs/tail.md")
	duration(&c.cfg.PublishTimeout, "publish-timeout", "the longest `duration` of one call of the publisher (default 10s)")
	numberFlag(fs, &c.cfg.PublishConcurrency, "publish-concurrency", "the maximum `number` of concurrent publish calls per worker (default 32)")
	numberFlag(fs, &c.cfg.PublishSize, "publish-size", "the maximum `number` of messages per publish call (default 500, webhooks 1)")
	numberFlag(fs, &c.cfg.MaxAttempts, "max-attempts", "the `number` of failed attempts after which a message is dead (default 20; webhooks 160, about three days)")
	duration(&c.cfg.RetryMin, "retry-min", "the maximum `duration` of the first retry's random delay; doubles with each retry (default 1s)")
	duration(&c.cfg.RetryMax, "retry-max", "the `duration` at which the retry delay stops doubling (default 5m, webhooks 1h)")
	duration(&c.cfg.BreakerMin, "breaker-min", "the `duration` of the first pause after the publisher was unavailable (default 500ms)")
	duration(&c.cfg.BreakerMax, "breaker-max", "the `duration` of the longest pause for an unavailable publisher; a webhook's Retry-After may be longer (default 30s)")
	fs.Func("on-dead", "`hold or pass`: whether newer messages of a dead message's key wait (default hold)", func(s string) error {
		switch s {
		case "hold":
			c.cfg.OnDead = relay.HoldKey
		case "pass":
			c.cfg.OnDead = relay.PassKey
		default:
			return errors.New("use hold or pass")
		}
		return nil
	})
	optional(&c.cfg.Retention, relay.NoRetention, "retention", "72h, or 0 to keep nothing",
		"the `duration` to keep published messages in done; 0 deletes them at once (default 24h)")
	optional(&c.cfg.InboxRetention, 0, "inbox-retention", "720h, or 0 to keep all entries",
		"purge all consumers' inbox entries after this `duration`, 168h or more, starting an hour after the relay; default: keep them")
	optional(&c.cfg.Heartbeat, relay.NoHeartbeat, "heartbeat", "30s, or 0 for none",
		"the `duration` between the heartbeats that show this relay in status; 0 sends none (default 10s)")
	duration(&c.cfg.PurgeEvery, "purge-every", "the `duration`, 1s or more, between purges of expired messages (default 1m)")
	duration(&c.cfg.Grace, "grace", "the `duration` that a stop waits for publishes under way (default 10s)")
	optional(&c.sleep, 0, "sleep", "1m, or 0 to keep polling",
		"let the database sleep after this `duration` without work: no statement and no connection until a wake-up; default: never")
	optional(&c.wakeEvery, 0, "wake-every", "1h, or 0 for no schedule", "with --sleep, also wake at each multiple of this `duration` on the clock; default: never")
	fs.StringVar(&c.config, "config", "", "the shop `file` whose outboxes to serve; default: OUTBOX_CONFIG, if no DSN is given")
	numberFlag(fs, &c.connections, "connections", "the maximum `number` of connections per database, those of --listen and --tail included (default 20 or more; with --config or --sleep 10)")
	fs.StringVar(&c.http, "http", "", "the `address` on which /metrics, /healthz and /readyz are served, for example 127.0.0.1:9464; default: none")
	fs.StringVar(&c.topics, "metric-topics", "", "the comma-separated `topics` that get their own metric label; default: none")
	fs.BoolVar(&c.logKeys, "log-keys", false, "log the keys of messages that failed, not only their hashes; they may be personal data")
	c.log.flags(fs)
}

// A fleet is the relays of a process: a [single] one, or a [shopRun].
type fleet interface {
	// open prepares databases and publishers. The caller calls close even if it fails.
	open(ctx context.Context) error
	close()
	// measure adds the fleet's metrics to the site.
	measure(s *site) error
	// page returns the operator's page.
	page(ctx context.Context, cfg ui.Config) (webPage, error)
	// run delivers messages until ctx ends or, with --until-empty, none are left.
	run(ctx context.Context) error

	// wake wakes the named outbox, or all for "". It reports whether the name is known.
	wake(name string) bool
	// stuck says why the process needs a restart, or returns "".
	stuck() string
	// unready says why the named outbox, or any for "", is not delivering, or returns "".
	unready(ctx context.Context, name string) string
	// look tells the pulses how their backlogs move.
	look(ctx context.Context)
}

// A host gives a fleet what every relay process has: log, traces, HTTP site and signals.
type host struct {
	*relayRun
	p      *process
	logger *slog.Logger
	stop   context.CancelCauseFunc
	tally  tally
	traces trace.TracerProvider // nil without tracing
	site   *site                // nil without --http
}

var errNotEmpty = errors.New("the outbox is not empty")

func (h *host) run(ctx context.Context) (err error) {
	if h.logger, err = h.log.logger(h.p.stderr); err != nil {
		return err
	}
	f, err := h.choose()
	if err != nil {
		return err
	}
	ctx, h.stop = context.WithCancelCause(ctx)
	defer h.stop(nil)
	if h.timeout > 0 {
		defer time.AfterFunc(h.timeout, func() { h.stop(errNotEmpty) }).Stop()
	}
	defer f.close()
	if err := f.open(ctx); err != nil {
		return err
	}
	var flush func()
	if h.traces, flush, err = tracesTo(ctx, h.p, h.logger); err != nil {
		return err
	}
	defer flush()
	if h.http != "" {
		if err := h.serve(ctx, f); err != nil {
			return err
		}
		defer h.site.close() //nolint:contextcheck // runs after ctx has ended
	}
	defer ignoreBrokenPipe()() // so that the relay can release its lanes first
	defer onWakeSignal(func() { f.wake("") })()
	return f.run(ctx)
}

// choose completes the flags from the environment, and returns the fleet that they describe.
func (h *host) choose() (fleet, error) {
	h.publish = secret.Trim(cmp.Or(h.publish, h.p.getenv("OUTBOX_PUBLISH")))
	h.http, h.target.log = cmp.Or(h.http, h.p.getenv("OUTBOX_HTTP")), h.logger
	switch file := h.p.getenv("OUTBOX_CONFIG"); {
	case h.timeout > 0 && !h.cfg.UntilEmpty:
		return nil, usagef("timeout is for --until-empty: leave it out, or give both")
	case file == "" || h.config != "" || h.target.dsn != "":
	case h.p.getenv("OUTBOX_DSN") == "":
		h.config = file
	default:
		h.logger.Warn(ignoredConfig)
	}
	switch {
	case h.config != "" || h.sleep > 0:
		return &shopRun{host: h}, nil
	case h.wakeEvery > 0:
		return nil, usagef("wake-every is for --sleep or --config: leave it out")
	}
	return &single{host: h}, nil
}

// serve starts the HTTP site, with the operator's page if that has a password or stays on
// this machine.
func (h *host) serve(ctx context.Context, f fleet) error {
	cfg, err := new(uiAccess).config(h.p)
	if err != nil {
		return err
	}
	cfg.Path, cfg.Log = "/", h.logger
	page, err := f.page(ctx, cfg)
	if err != nil {
		return err
	}
	if isExposed(page, h.http) {
		h.logger.InfoContext(ctx, "the operator's page is not served, since others than this machine could read messages: set OUTBOX_UI_TOKEN")
		page = nil
	}
	l, err := listen(ctx, "http", h.http)
	if err != nil {
		return err
	}
	if h.site, err = newSite(ctx, f, page, h.logger); err != nil {
		return errors.Join(err, l.Close())
	}
	h.site.serve(l, h.logger)
	return nil
}

// telemetry returns the settings of the metrics and spans for one publisher.
func (h *host) telemetry(publish string) telemetry.Config {
	cfg := telemetryOf(publish)
	if cfg.TracerProvider = h.traces; h.topics != "" {
		cfg.Topics = strings.Split(h.topics, ",")
	}
	return cfg
}

// stopped logs the end of a run, and returns its cause if that is an error.
func (h *host) stopped(ctx context.Context, began time.Time) error {
	h.logger.InfoContext(ctx, "relay stopped", slog.Int64("published", h.tally.published.Load()), slog.Int64("failed", h.tally.failed.Load()),
		slog.Int64("dead", h.tally.died.Load()), slog.Duration("took", time.Since(began).Round(time.Millisecond)))
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errClosed):
		return errClosed
	case errors.Is(cause, errNotEmpty):
		return fmt.Errorf("%w after %v: the log says what failed, `outbox status` what is left", errNotEmpty, h.timeout)
	}
	return nil
}

// untilClosed embeds the concrete type, so that the relay still finds the optional interfaces.
type untilClosed struct {
	*file.Stream
	stop context.CancelCauseFunc
}

// Publish implements [relay.Publisher].
func (u untilClosed) Publish(ctx context.Context, messages []relay.Message) []error {
	errs := u.Stream.Publish(ctx, messages)
	for _, err := range errs {
		if errors.Is(err, syscall.EPIPE) {
			u.stop(errClosed)
		}
	}
	return errs
}

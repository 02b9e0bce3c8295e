package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/engines/startup"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/telemetry"
	"github.com/outbox-suite/outbox/ui"
)

// A fleet is the work of a process: a [single] relay, a [shopFleet], or [receiving].
type fleet interface {
	// open checks the settings and prepares databases and publishers. It does not connect, so a wrong
	// setting never waits for a database. The caller calls close even if it fails.
	open() error
	// connect checks the database. It may be called again after a failure.
	connect(ctx context.Context) error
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
	// unready says why the named outbox is not delivering, or returns "". An empty name asks about the whole fleet.
	unready(ctx context.Context, name string) string
}

// A host gives a fleet what every relay process has: log, traces, HTTP site and signals.
type host struct {
	*relayflags.Flags
	p      *cli.Process
	logger *slog.Logger
	stop   context.CancelCauseFunc
	tally  tally
	traces trace.TracerProvider // nil without tracing
	site   *site                // nil without --http
	access ui.Config            // who may use the site's page
	// emptied is set if the run has ended by itself. Its timeout can then only have cut the last purge short.
	emptied bool
}

var errNotEmpty = errors.New("the outbox is not empty")

func (h *host) run(ctx context.Context, choose func() (fleet, error)) (err error) {
	h.logger, err = h.Log.Logger(h.p.Stderr)
	if err != nil {
		return err
	}
	h.HTTP, h.Target.Log = cmp.Or(h.HTTP, h.p.Getenv("OUTBOX_HTTP")), h.logger
	f, err := choose()
	if err != nil {
		return err
	}
	ctx, h.stop = context.WithCancelCause(ctx)
	defer h.stop(nil)
	if h.Timeout > 0 {
		defer time.AfterFunc(h.Timeout, func() { h.stop(errNotEmpty) }).Stop()
	}
	defer cli.IgnoreBrokenPipe()() // so that the relay can release its lanes first
	defer f.close()
	h.Relay.WaitForDatabase, h.Receive.WaitForDatabase = h.Wait, h.Wait
	if err := f.open(); err != nil {
		return err
	}
	var flush func()
	h.traces, flush, err = tracesTo(ctx, h.p, h.logger)
	if err != nil {
		return err
	}
	defer flush()
	if h.HTTP != "" {
		h.access, err = new(uiAccess).config(h.p)
		if err != nil {
			return err
		}
		h.access.Path, h.access.Log = "/", h.logger
		if _, err := ui.NewShop(func(context.Context) []ui.Member { return nil }, h.access); err != nil {
			return cli.Usage(err) // the real page needs the database
		}
		h.site, err = newSite(ctx, h.logger)
		if err != nil {
			return err
		}
		defer h.site.close() //nolint:contextcheck // runs after ctx has ended
	}
	defer h.stop(nil) // end the site's background reads before the databases close
	err = h.start(ctx, f)
	switch {
	case err == nil:
	case errors.Is(context.Cause(ctx), errNotEmpty):
		return fmt.Errorf("no answer from the database within %v: %w", h.Timeout, err)
	case h.Wait && ctx.Err() != nil:
		h.logger.InfoContext(ctx, "stopped before the database was ready")
		return nil
	default:
		return err
	}
	defer onWakeSignal(func() { f.wake("") })()
	return f.run(ctx)
}

// start connects the fleet and completes its site. With --wait-for-database, the probes answer meanwhile.
func (h *host) start(ctx context.Context, f fleet) error {
	if h.site == nil {
		return h.try(ctx, f.connect)
	}
	l, err := listen(ctx, "http", h.HTTP)
	if err != nil {
		return err
	}
	serve := sync.OnceFunc(func() { h.site.serve(l) })
	if h.Wait {
		serve()
	}
	err = h.try(ctx, f.connect)
	if err == nil {
		err = h.attach(ctx, f)
	}
	if err != nil {
		if !h.Wait { // otherwise the site closes it
			_ = l.Close() // report the first error
		}
		return err
	}
	serve()
	return nil
}

// try calls do, which needs the database. With --wait-for-database, it repeats the call while that is slow or away.
func (h *host) try(ctx context.Context, do func(context.Context) error) error {
	if h.ShopFile != "" {
		return do(ctx) // a shop waits for each of its databases by itself
	}
	engine, err := h.Target.Engine(h.p)
	if err != nil {
		return err
	}
	return startup.Try(ctx, h.Wait, engine.Dialect(), do, startup.Warn(ctx, h.logger))
}

// choose completes the flags from the environment, and returns the fleet that they describe.
func (h *host) choose() (fleet, error) {
	h.Publish = secret.Trim(cmp.Or(h.Publish, h.p.Getenv("OUTBOX_PUBLISH")))
	switch file := h.p.Getenv("OUTBOX_CONFIG"); {
	case h.Timeout > 0 && !h.Relay.UntilEmpty:
		return nil, cli.Usagef("timeout is for --until-empty: leave it out, or give both")
	case file == "" || h.ShopFile != "" || h.Target.DSN != "":
	case h.p.Getenv("OUTBOX_DSN") == "":
		h.ShopFile = file
	default:
		h.logger.Warn(scope.IgnoredConfig)
	}
	switch {
	case h.ShopFile != "" || h.Sleep > 0:
		return &shopFleet{host: h}, nil
	case h.WakeEvery > 0:
		return nil, cli.Usagef("wake-every is for --sleep or --config: leave it out")
	}
	return &single{host: h}, nil
}

// attach adds the fleet's routes to the HTTP site. It includes the operator's page if the page has a password or is
// reachable only from this machine.
func (h *host) attach(ctx context.Context, f fleet) error {
	page, err := f.page(ctx, h.access)
	if err != nil {
		return err
	}
	if isExposed(page, h.HTTP) {
		h.logger.InfoContext(ctx, "the operator's page is not served, since others than this machine could read messages: set OUTBOX_UI_TOKEN")
		page = nil
	}
	return h.site.attach(ctx, f, page)
}

// telemetry returns the settings of the metrics and spans for one publisher.
func (h *host) telemetry(publish string) telemetry.Config {
	cfg := broker.Telemetry(publish)
	cfg.TracerProvider = h.traces
	if h.Topics != "" {
		cfg.Topics = strings.Split(h.Topics, ",")
	}
	return cfg
}

// stopped logs the end of a run, and returns its cause if that is an error. flags choose the relay's outboxes in a suggested command.
func (h *host) stopped(ctx context.Context, began time.Time, flags string) error {
	h.logger.InfoContext(ctx, "relay stopped", slog.Int64("published", h.tally.published.Load()), slog.Int64("failed", h.tally.failed.Load()),
		slog.Int64("dead", h.tally.died.Load()), slog.Duration("took", time.Since(began).Round(time.Millisecond)))
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, cli.ErrClosed), errors.Is(cause, broker.ErrItself):
		return cause
	case errors.Is(cause, errNotEmpty) && !h.emptied:
		return fmt.Errorf("%w after %v: the log says what failed, %s what is left", errNotEmpty, h.Timeout, shell.Place{Flags: flags}.After("status"))
	}
	return nil
}

// tally counts outcomes.
type tally struct {
	published, failed, died atomic.Int64
	unstopped               atomic.Bool // a single relay has started, and was not told to stop while it delivered
}

// Observe implements [relay.Observer].
func (t *tally) Observe(e relay.Event) {
	switch e := e.(type) {
	case relay.Started:
		t.unstopped.Store(true)
	case relay.Stopping:
		t.unstopped.Store(false)
	case relay.Failed:
		t.failed.Add(1)
	case relay.Died:
		t.died.Add(1)
	case relay.Settled:
		t.published.Add(int64(e.Published))
	}
}

package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/secret"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/telemetry"
	"github.com/outbox-suite/outbox/ui"
)

// A fleet is the work of a process: a [single] relay, a [shopFleet], or [receiving].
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
	// unready says why the named outbox is not delivering, or returns "". An empty name asks about the whole fleet.
	unready(ctx context.Context, name string) string
	// look checks the backlogs and reports their progress to each [pulse].
	look(ctx context.Context)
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
}

var errNotEmpty = errors.New("the outbox is not empty")

func (h *host) run(ctx context.Context, choose func() (fleet, error)) (err error) {
	if h.logger, err = h.Log.Logger(h.p.Stderr); err != nil {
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
	if err := f.open(ctx); err != nil {
		return err
	}
	var flush func()
	if h.traces, flush, err = tracesTo(ctx, h.p, h.logger); err != nil {
		return err
	}
	defer flush()
	if h.HTTP != "" {
		if err := h.serve(ctx, f); err != nil {
			return err
		}
		defer h.site.close() //nolint:contextcheck // runs after ctx has ended
	}
	defer onWakeSignal(func() { f.wake("") })()
	return f.run(ctx)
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

// serve starts the HTTP site. It includes the operator's page if the page has a password or is
// reachable only from this machine.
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
	if isExposed(page, h.HTTP) {
		h.logger.InfoContext(ctx, "the operator's page is not served, since others than this machine could read messages: set OUTBOX_UI_TOKEN")
		page = nil
	}
	l, err := listen(ctx, "http", h.HTTP)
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
	cfg := broker.Telemetry(publish)
	if cfg.TracerProvider = h.traces; h.Topics != "" {
		cfg.Topics = strings.Split(h.Topics, ",")
	}
	return cfg
}

// stopped logs the end of a run, and returns its cause if that is an error.
func (h *host) stopped(ctx context.Context, began time.Time) error {
	h.logger.InfoContext(ctx, "relay stopped", slog.Int64("published", h.tally.published.Load()), slog.Int64("failed", h.tally.failed.Load()),
		slog.Int64("dead", h.tally.died.Load()), slog.Duration("took", time.Since(began).Round(time.Millisecond)))
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, cli.ErrClosed), errors.Is(cause, broker.ErrItself):
		return cause
	case errors.Is(cause, errNotEmpty):
		return fmt.Errorf("%w after %v: the log says what failed, `outbox status` what is left", errNotEmpty, h.Timeout)
	}
	return nil
}

// tally counts outcomes.
type tally struct{ published, failed, died atomic.Int64 }

// Observe implements [relay.Observer].
func (t *tally) Observe(e relay.Event) {
	switch e := e.(type) {
	case relay.Failed:
		t.failed.Add(1)
	case relay.Died:
		t.died.Add(1)
	case relay.Settled:
		t.published.Add(int64(e.Published))
	}
}

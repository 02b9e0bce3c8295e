package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	semconv "go.opentelemetry.io/otel/semconv/v1.30.0"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
)

// A site serves a fleet's metrics, probes and page.
type site struct {
	*webServer
	log      *slog.Logger
	routes   atomic.Pointer[http.ServeMux] // nil until the database is ready
	provider *sdkmetric.MeterProvider
	registry *prometheus.Registry
	more     sync.Map // the keys are additional metrics registries
	unwatch  func() error
}

// newSite returns a site that is not ready until attach is called.
func newSite(ctx context.Context, log *slog.Logger) (s *site, err error) {
	s = &site{log: log, registry: prometheus.NewRegistry(), unwatch: func() error { return nil }}
	s.webServer = newWebServer(ctx, http.HandlerFunc(s.route))
	s.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug)
	s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	logTelemetryErrors(log)
	s.provider, err = meterProvider(s.registry)
	return s, err
}

// route answers a request. Until the database is ready, only /healthz succeeds: a restart would not help,
// and a failed scrape lets Prometheus report that no relay runs.
func (s *site) route(w http.ResponseWriter, r *http.Request) {
	switch routes := s.routes.Load(); {
	case routes != nil:
		routes.ServeHTTP(w, r)
	case r.URL.Path == "/healthz":
		answer(w, "")
	default:
		answer(w, "waiting for the database")
	}
}

// attach adds the routes of a fleet that runs until ctx ends. page may be nil.
func (s *site) attach(ctx context.Context, f fleet, page webPage) error {
	if err := f.measure(s); err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		all := prometheus.Gatherers{s.registry}
		for registry := range s.more.Range {
			all = append(all, registry.(prometheus.Gatherer))
		}
		promhttp.HandlerFor(all, promhttp.HandlerOpts{
			ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
		}).ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { answer(w, f.stuck()) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if ctx.Err() != nil {
			answer(w, "the relay is stopping")
			return
		}
		answer(w, f.unready(r.Context(), r.URL.Query().Get("outbox"))) //nolint:contextcheck // the check belongs to the request
	})
	mux.HandleFunc("POST /wake", func(w http.ResponseWriter, r *http.Request) {
		found := f.wake(r.URL.Query().Get("outbox"))
		if !found {
			http.Error(w, "no outbox has this name", http.StatusNotFound)
			return
		}
		answer(w, "")
	})
	if page != nil {
		go sample(ctx, page)
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			page.ServeHTTP(w, r)
			if r.Method == http.MethodPost {
				f.wake("") // an action may have made messages due
			}
		})
	}
	s.routes.Store(mux)
	return nil
}

func meterProvider(registry prometheus.Registerer, options ...exporter.Option) (*sdkmetric.MeterProvider, error) {
	e, err := exporter.New(append(options, exporter.WithRegisterer(registry), exporter.WithoutScopeInfo())...)
	if err != nil {
		return nil, fmt.Errorf("prometheus exporter: %w", err)
	}
	version, _ := cli.Build()
	r := resource.NewSchemaless(semconv.ServiceName("outbox"), semconv.ServiceVersion(version))
	// By default, all series beyond 2,000 become one, and a shop's alerts would miss them.
	return sdkmetric.NewMeterProvider(sdkmetric.WithReader(e), sdkmetric.WithResource(r), sdkmetric.WithCardinalityLimit(0)), nil
}

// serve serves in the background until close is called.
func (s *site) serve(l net.Listener) {
	s.log.Info("http is served", "address", l.Addr().String())
	go func() {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.log.Error("http is not served any more", "error", err)
		}
	}()
}

// close ignores errors, since the relay has ended and nothing is left to flush.
func (s *site) close() {
	_, _, _ = s.shutdown(), s.unwatch(), s.provider.Shutdown(context.Background())
}

func answer(w http.ResponseWriter, problem string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	if problem != "" {
		w.WriteHeader(http.StatusServiceUnavailable)
	} else {
		problem = "ok"
	}
	_, _ = fmt.Fprintln(w, problem) //nolint:gosec // it is plain text, and fails only if the prober is gone
}

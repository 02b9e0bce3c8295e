package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/otlptranslator"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"

	"github.com/outbox-suite/outbox/internal/backoff"
)

// checkAddress refuses a flag's value that is not host:port.
func checkAddress(flag, address string) error {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return nil
	}
	port, err := strconv.ParseUint(address, 10, 16)
	if err != nil {
		port = 9464
	}
	return usagef("%s %s is not an address: write host:port, for example 127.0.0.1:%d", flag, shown(address), port)
}

// listen opens the address that a flag names.
func listen(ctx context.Context, flag, address string) (net.Listener, error) {
	if err := checkAddress(flag, address); err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: choose another address, or stop what listens there", flag, err)
	}
	return l, nil
}

// A site serves a fleet's metrics, probes and page.
type site struct {
	*webServer
	provider *sdkmetric.MeterProvider
	registry *prometheus.Registry
	more     sync.Map // its keys are further registries
	unwatch  func() error
}

// newSite returns the site of a fleet that runs until ctx ends. page may be nil.
func newSite(ctx context.Context, f fleet, page webPage, log *slog.Logger) (s *site, err error) {
	mux := http.NewServeMux()
	s = &site{webServer: newWebServer(ctx, mux), registry: prometheus.NewRegistry()}
	s.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug)
	s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	logTelemetryErrors(log)
	if s.provider, err = meterProvider(s.registry); err != nil {
		return nil, err
	}
	if err := f.measure(s); err != nil {
		return nil, err
	}
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		all := prometheus.Gatherers{s.registry}
		for registry := range s.more.Range {
			all = append(all, registry.(prometheus.Gatherer))
		}
		promhttp.HandlerFor(all, promhttp.HandlerOpts{
			ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		}).ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { answer(w, f.stuck()) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if ctx.Err() != nil {
			answer(w, "the relay is stopping")
			return
		}
		answer(w, f.unready(r.Context(), r.URL.Query().Get("outbox")))
	})
	mux.HandleFunc("POST /wake", func(w http.ResponseWriter, r *http.Request) {
		if !f.wake(r.URL.Query().Get("outbox")) {
			http.Error(w, "no outbox has this name", http.StatusNotFound)
			return
		}
		answer(w, "")
	})
	if page != nil {
		go sample(ctx, page)
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			if page.ServeHTTP(w, r); r.Method == http.MethodPost {
				f.wake("") // an action may have made messages due
			}
		})
	}
	go watch(ctx, f)
	return s, nil
}

// watch looks at the backlogs until ctx ends, so that /readyz knows at its first request how
// long they have stood still.
func watch(ctx context.Context, f fleet) {
	for backoff.Sleep(ctx, lookEvery) {
		call, cancel := context.WithTimeout(ctx, lookEvery)
		f.look(call)
		cancel()
	}
}

// A webServer is an HTTP server whose requests may outlive the program's context.
type webServer struct {
	*http.Server
	interrupt context.CancelFunc // cancels the requests
}

// newWebServer sets no ReadTimeout or WriteTimeout, which would cancel a long action of the
// page or cut off its response.
func newWebServer(ctx context.Context, handler http.Handler) *webServer {
	requests, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	return &webServer{&http.Server{
		BaseContext: func(net.Listener) context.Context { return requests },
		Handler:     withBody(handler), ReadHeaderTimeout: 5 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
	}, interrupt}
}

// shutdown gives active requests a moment to finish, and then drops them.
func (s *webServer) shutdown() error {
	const grace = 10 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	defer s.interrupt()
	// A longer action stops between two steps and records that in the audit.
	defer time.AfterFunc(grace/2, s.interrupt).Stop()
	if err := s.Shutdown(ctx); err != nil {
		return errors.Join(err, s.Close())
	}
	return nil
}

const (
	// maxBody exceeds the size of any form on the page.
	maxBody = 64 << 10
	// bodyTimeout limits the time to read a request body.
	bodyTimeout = 5 * time.Second
)

// withBody reads the request body within bodyTimeout and then calls next. Without a
// ReadTimeout, the server would wait forever for an announced body, even an unused one.
func withBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body == nil || r.Body == http.NoBody {
			next.ServeHTTP(w, r)
			return
		}
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Now().Add(bodyTimeout)) // server connections support deadlines
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
		if err != nil {
			// Keep the deadline, so the server stops waiting for the rest.
			w.Header().Set("Connection", "close")
			http.Error(w, "The request's body is too large, or did not arrive in time.", http.StatusBadRequest)
			return
		}
		_ = control.SetReadDeadline(time.Time{})
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	})
}

func meterProvider(registry prometheus.Registerer, options ...exporter.Option) (*sdkmetric.MeterProvider, error) {
	e, err := exporter.New(append(options, exporter.WithRegisterer(registry), exporter.WithoutScopeInfo(),
		exporter.WithTranslationStrategy(otlptranslator.UnderscoreEscapingWithSuffixes))...)
	if err != nil {
		return nil, fmt.Errorf("prometheus exporter: %w", err)
	}
	version, _ := build()
	r := resource.NewSchemaless(semconv.ServiceName("outbox"), semconv.ServiceVersion(version))
	// The attributes are bounded, and a shop may have more outboxes than the default limit.
	return sdkmetric.NewMeterProvider(sdkmetric.WithReader(e), sdkmetric.WithCardinalityLimit(0), sdkmetric.WithResource(r)), nil
}

// serve serves in the background until close is called.
func (s *site) serve(l net.Listener, log *slog.Logger) {
	log.Info("http is served", "address", l.Addr().String())
	go func() {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("http is not served any more", "error", err)
		}
	}()
}

// close ignores errors, since the relay has ended and nothing is left to flush.
func (s *site) close() {
	_, _, _ = s.shutdown(), s.unwatch(), s.provider.Shutdown(context.Background())
}

// system returns the messaging.system attribute for a publisher's URL.
func system(publish string) string {
	scheme, _, _ := strings.Cut(publish, ":")
	switch scheme = strings.ToLower(scheme); scheme {
	case "http", "https":
		return "webhook"
	case "tls":
		return "nats"
	case "rediss":
		return "redis"
	case "amqp", "amqps":
		return "rabbitmq"
	default:
		return scheme
	}
}

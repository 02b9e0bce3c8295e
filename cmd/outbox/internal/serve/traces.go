package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.30.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
)

// traceGrace is how long a stopping relay waits to export its last spans.
const traceGrace = 5 * time.Second

// tracesTo returns a provider configured by OpenTelemetry's environment variables, or nil if
// they do not enable tracing. flush exports the remaining spans.
func tracesTo(ctx context.Context, p *cli.Process, log *slog.Logger) (_ trace.TracerProvider, flush func(), err error) {
	const endpoint, ofTraces = "OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
	if p.Getenv(endpoint) == "" && p.Getenv(ofTraces) == "" || strings.EqualFold(p.Getenv("OTEL_SDK_DISABLED"), "true") {
		return nil, func() {}, nil
	}
	// Platforms set these variables for all their programs, so an unsupported value must not stop the relay.
	exporters := strings.ToLower(cmp.Or(p.Getenv("OTEL_TRACES_EXPORTER"), "otlp"))
	if !slices.Contains(strings.Fields(strings.ReplaceAll(exporters, ",", " ")), "otlp") {
		if exporters != "none" {
			log.Warn("traces are off: set OTEL_TRACES_EXPORTER to otlp or none", "unsupported", exporters)
		}
		return nil, func() {}, nil
	}
	protocol := cmp.Or(p.Getenv("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), p.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL"))
	if protocol != "" && !strings.EqualFold(protocol, "http/protobuf") {
		log.Warn("traces are sent as http/protobuf: set OTEL_EXPORTER_OTLP_TRACES_PROTOCOL to that, and use the collector's HTTP port, usually 4318", "unsupported", protocol)
	}
	// Older exporters ignore the certificates here, and would send the spans in plain text.
	certificates := p.Getenv("OTEL_EXPORTER_OTLP_CERTIFICATE") + p.Getenv("OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE") +
		p.Getenv("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE") + p.Getenv("OTEL_EXPORTER_OTLP_TRACES_CLIENT_CERTIFICATE")
	if certificates != "" && strings.HasPrefix(strings.ToLower(cmp.Or(p.Getenv(ofTraces), p.Getenv(endpoint))), "http:") {
		return nil, nil, errors.New("traces: a certificate is set, but the endpoint has no TLS: write https://, or unset the certificate")
	}
	logTelemetryErrors(log) // before anything reads the environment
	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("traces: %w", err)
	}
	version, _ := cli.Build()
	r, err := resource.New(ctx, resource.WithAttributes(semconv.ServiceName("outbox"), semconv.ServiceVersion(version)), resource.WithFromEnv())
	if err != nil {
		log.Warn("traces lack some attributes: write OTEL_RESOURCE_ATTRIBUTES as name=value,name=value")
	}
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(r))
	return provider, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), traceGrace)
		defer cancel()
		if err := provider.Shutdown(ctx); err != nil {
			log.Warn("the last traces are lost", "error", err)
		}
	}, nil
}

// logTelemetryErrors sends OpenTelemetry's errors to log. It discards OpenTelemetry's own log,
// which quotes malformed headers.
func logTelemetryErrors(log *slog.Logger) {
	otel.SetLogger(logr.Discard())
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.Warn("telemetry is incomplete", "error", err)
	}))
}

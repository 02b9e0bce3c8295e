package telemetry

import (
	"context"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// ChildSpansOnly returns a provider that passes a span to p only if it has a parent. Give it to the wrapper that traces
// your SQL driver, so that the polls of relays and consumers make no spans:
//
//	otelsql.WithTracerProvider(telemetry.ChildSpansOnly(otel.GetTracerProvider()))
//
// A request's statements keep their spans, and so do a handler's under [WatchConsumer]. The context of Run must have no
// span, or the polls become its children. Do not make the result the global provider, since it starts no trace.
func ChildSpansOnly(p trace.TracerProvider) trace.TracerProvider { return childProvider{p} }

type childProvider struct{ trace.TracerProvider }

func (p childProvider) Tracer(name string, options ...trace.TracerOption) trace.Tracer {
	return childTracer{p.TracerProvider.Tracer(name, options...)}
}

type childTracer struct{ trace.Tracer }

func (t childTracer) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return ctx, noop.Span{}
	}
	return t.Tracer.Start(ctx, name, options...) //nolint:spancheck // the caller ends it
}

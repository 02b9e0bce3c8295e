package telemetry

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.30.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// tracing creates spans for finished publish calls.
type tracing struct {
	tracer      trace.Tracer
	propagator  propagation.TextMapPropagator
	place       []attribute.KeyValue // the outbox and the server
	common      []attribute.KeyValue // of all spans of sends, place included
	destination func(topic string) string
	keys        bool
}

func newTracing(cfg Config) tracing {
	t := tracing{
		tracer:      cfg.TracerProvider.Tracer(scope, trace.WithSchemaURL(schemaURL)),
		propagator:  cfg.Propagator,
		place:       cfg.name(),
		destination: cfg.Destination,
		keys:        cfg.Keys,
	}
	if cfg.ServerAddress != "" {
		t.place = append(t.place, semconv.ServerAddress(cfg.ServerAddress))
	}
	if cfg.ServerPort != 0 {
		t.place = append(t.place, semconv.ServerPort(cfg.ServerPort))
	}
	t.common = append([]attribute.KeyValue{
		semconv.MessagingSystemKey.String(cfg.System), semconv.MessagingOperationTypeSend, semconv.MessagingOperationName("send"),
	}, t.place...)
	return t
}

// attempted creates a span for a call and for each traced message, linked both ways. A
// call with one message gets only the message's span.
func (t tracing) attempted(ctx context.Context, e relay.Attempted) {
	end := time.Now()
	began := end.Add(-e.Took)
	if len(e.Messages) == 1 {
		t.message(t.parent(ctx, &e.Messages[0]), &e.Messages[0], e.Errors[0], began, end)
		return
	}
	name, to := "send", []attribute.KeyValue(nil)
	if topic := e.Messages[0].Topic; !slices.ContainsFunc(e.Messages, func(m relay.Message) bool { return m.Topic != topic }) {
		name, to = t.sendTo(topic)
	}
	_, call := t.tracer.Start(ctx, name, trace.WithTimestamp(began), trace.WithSpanKind(trace.SpanKindClient),
		trace.WithAttributes(t.common...), trace.WithAttributes(to...), trace.WithAttributes(
			semconv.MessagingBatchMessageCount(len(e.Messages)), attribute.Int("outbox.lane", e.Lane)))
	defer call.End(trace.WithTimestamp(end))
	failed := 0
	for i := range e.Messages {
		if e.Errors[i] != nil {
			failed++
		}
		parent := t.parent(ctx, &e.Messages[i])
		if !trace.SpanContextFromContext(parent).IsValid() {
			continue
		}
		span := t.message(parent, &e.Messages[i], e.Errors[i], began, end, trace.Link{SpanContext: call.SpanContext()})
		if span.IsSampled() && call.IsRecording() {
			call.AddLink(trace.Link{SpanContext: span})
		}
	}
	if failed > 0 {
		call.SetAttributes(attribute.Int("outbox.failed_count", failed))
		if failed == len(e.Messages) {
			call.SetAttributes(semconv.ErrorTypeKey.String(relay.ErrorKind(e.Errors[0])))
			call.SetStatus(codes.Error, "no message was accepted")
		}
	}
}

// sendTo returns the name and the destination attributes of a span.
func (t tracing) sendTo(topic string) (string, []attribute.KeyValue) {
	destination := t.destination(topic)
	return "send " + destination, destinationOf(topic, destination)
}

// parent is the context in which the message was enqueued.
func (t tracing) parent(ctx context.Context, m *relay.Message) context.Context {
	if len(m.Headers) == 0 {
		return ctx
	}
	return t.propagator.Extract(ctx, propagation.MapCarrier(m.Headers))
}

// message creates the span of a publish attempt. The message carries its producer's trace context, not this span's. For
// that case, the conventions ask for a span of kind client with a link to the producer's context.
func (t tracing) message(ctx context.Context, m *relay.Message, err error, began, end time.Time, links ...trace.Link) trace.SpanContext {
	if creation := trace.LinkFromContext(ctx); creation.SpanContext.IsValid() {
		links = append(links, creation)
	}
	name, to := t.sendTo(m.Topic)
	_, span := t.tracer.Start(ctx, name, trace.WithTimestamp(began), trace.WithSpanKind(trace.SpanKindClient),
		trace.WithLinks(links...), trace.WithAttributes(t.common...), trace.WithAttributes(to...))
	defer span.End(trace.WithTimestamp(end))
	t.describe(span, m)
	if err != nil {
		fail(span, relay.ErrorKind(err), err)
	}
	return span.SpanContext()
}

// describe adds a message's attributes to its span.
func (t tracing) describe(span trace.Span, m *relay.Message) {
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(
		semconv.MessagingMessageID(m.ID.String()),
		attribute.String("outbox.type", m.Type), attribute.Int("outbox.lane", m.Lane), attribute.Int64("outbox.epoch", m.Epoch),
		attribute.Int64("outbox.seq", m.Seq), attribute.Int("outbox.attempt", m.Attempt),
	)
	if m.HasKey() {
		span.SetAttributes(attribute.Int64("outbox.key_hash", dialect.KeyHash(m.Key)))
		if t.keys {
			span.SetAttributes(attribute.String("outbox.key", m.Key))
		}
	}
	if m.Replay > 0 {
		span.SetAttributes(attribute.Int("outbox.replay", m.Replay))
	}
}

// fail marks a span as failed, with an error of the given kind.
func fail(span trace.Span, kind string, err error) {
	if span.IsRecording() {
		span.SetAttributes(semconv.ErrorTypeKey.String(kind))
		span.SetStatus(codes.Error, err.Error())
	}
}

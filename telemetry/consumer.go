package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.30.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

// WatchConsumer instruments a consumer's receiver, relay, tables and handlers. Call it before
// [consumer.Consumer.Run]. stop ends the metrics of the receiver and the tables.
//
// Each attempt at a message gets a span in its producer's trace, and the handler runs in that span. What
// the handler enqueues continues the trace, if that outbox has outbox.Config.Inject.
//
// cfg.Outbox defaults to the consumer's name, which keeps these metrics apart from those of the
// service's outgoing messages. Do not add an [Observer] too: it would report handlers as sends.
func WatchConsumer(c *consumer.Consumer, cfg Config) (stop func() error, err error) {
	if c == nil {
		return nil, fmt.Errorf("watch consumer: %w: consumer is required", outbox.ErrInvalid)
	}
	cfg.Outbox = cmp.Or(cfg.Outbox, c.Name())
	h, err := newConsumerMeter(c, cfg)
	if err != nil {
		return nil, fmt.Errorf("watch consumer: %w", err)
	}
	stopReceiver, err := WatchReceiver(c.Receiver(), cfg)
	if err != nil {
		return nil, err
	}
	stopTables, err := WatchTables(c.Outbox(), cfg)
	if err != nil {
		return nil, errors.Join(err, stopReceiver())
	}
	c.Observe(h)
	c.Use(h.attempt)
	return func() error { return errors.Join(stopReceiver(), stopTables()) }, nil
}

// consumerMeter measures a consumer's relay and handlers.
type consumerMeter struct {
	consumer      *consumer.Consumer
	relay         *Observer
	group         attribute.KeyValue
	common        []attribute.KeyValue // of spans and durations
	messages      metric.Int64Counter
	duration, lag metric.Float64Histogram
	byType        metric.Float64Histogram
	outcomes      map[consumer.Outcome]metric.MeasurementOption
}

// failed is the outcome of an attempt that returned an error.
const failed consumer.Outcome = "failed"

func newConsumerMeter(c *consumer.Consumer, cfg Config) (*consumerMeter, error) {
	o, err := newObserver(cfg)
	if err != nil {
		return nil, err
	}
	m, group := o.cfg.meter(), semconv.MessagingConsumerGroupName(c.Name())
	h := &consumerMeter{
		consumer: c, relay: o, group: group, outcomes: make(map[consumer.Outcome]metric.MeasurementOption),
		common: []attribute.KeyValue{group, semconv.MessagingSystemKey.String(o.cfg.System), semconv.MessagingOperationName("process")},

		messages: m.counter("outbox.consumer.messages", "{message}", "Attempts to handle a message, by outcome."),
		duration: m.histogram("messaging.process.duration", "Attempts to handle a message, with their transactions.", callBounds...),
		byType:   m.histogram("outbox.consumer.handler.duration", "Attempts to handle a message, by registered type. Each message of a batch counts with the batch's time.", callBounds...),
		lag:      m.histogram("outbox.consumer.lag", "From the producer's enqueue of a message to the commit of its handler.", latencyBounds...),
	}
	if m.err != nil {
		return nil, m.err
	}
	for _, outcome := range []consumer.Outcome{consumer.Handled, consumer.Duplicate, consumer.Skipped, failed} {
		h.outcomes[outcome] = with(group, outcomeKey.String(string(outcome)))
		h.messages.Add(context.Background(), 0, h.outcomes[outcome])
	}
	return h, nil
}

// Observe implements [relay.Observer]. It leaves out the relay's calls, because they send nothing.
func (h *consumerMeter) Observe(e relay.Event) {
	if _, call := e.(relay.Attempted); !call {
		h.relay.Observe(e)
	}
}

// attempt is a [consumer.Middleware].
func (h *consumerMeter) attempt(ctx context.Context, m relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
	ctx, span := h.start(ctx, &m)
	defer span.End()
	began := time.Now()
	outcome, err := next(ctx)
	took := time.Since(began).Seconds()
	registered := h.consumer.Classify(m.Topic, m.Type).Rules.Registered
	if registered && outcome != consumer.Duplicate { // a duplicate calls no handler
		h.byType.Record(ctx, took, with(h.group, attribute.String("type", m.Type)))
	}
	attributes := append(h.relay.destinationOf(h.relay.topic(m.Topic)), h.common...)
	result := outcome
	if errors.As(err, new(*handling.SplitError)) { // only the attempt that follows shows whether this message is at fault
		span.SetAttributes(attribute.String("outbox.outcome", "split"))
		return outcome, err
	}
	if err != nil {
		kind := handlerErrorKind(ctx, err)
		result, attributes = failed, append(attributes, semconv.ErrorTypeKey.String(kind))
		fail(span, kind, err)
	}
	span.SetAttributes(attribute.String("outbox.outcome", string(result)))
	h.duration.Record(ctx, took, with(attributes...))
	if known, ok := h.outcomes[result]; ok { // other middleware may return anything
		h.messages.Add(ctx, 1, known)
	}
	if result == consumer.Handled {
		h.lag.Record(ctx, max(time.Since(origin(&m)), 0).Seconds(), with(h.group))
	}
	return outcome, err
}

// start begins the span of an attempt. A message without a trace begins its own, and never joins that of Run's caller.
func (h *consumerMeter) start(ctx context.Context, m *relay.Message) (context.Context, trace.Span) {
	t := h.relay.tracing
	ctx = t.parent(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), m)
	var links []trace.Link
	if creation := trace.LinkFromContext(ctx); creation.SpanContext.IsValid() {
		links = append(links, creation)
	}
	destination := t.destination(m.Topic)
	ctx, span := t.tracer.Start(ctx, "process "+destination, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(links...), //nolint:spancheck // the caller ends it
		trace.WithAttributes(h.common...), trace.WithAttributes(t.place...), trace.WithAttributes(semconv.MessagingOperationTypeProcess),
		trace.WithAttributes(destinationOf(m.Topic, destination)...))
	t.describe(span, m)
	return ctx, span //nolint:spancheck // the caller ends it
}

// handlerErrorKind is [relay.ErrorKind] for an error that the relay has not seen yet. If ctx has ended, its cause
// tells a timeout from a stop.
func handlerErrorKind(ctx context.Context, err error) string {
	return relay.ErrorKind(errors.Join(err, context.Cause(ctx)))
}

// origin returns when the producer enqueued m. If the message does not say, that is when it was stored here.
func origin(m *relay.Message) time.Time {
	if at, err := time.Parse(time.RFC3339Nano, m.Headers["origintime"]); err == nil {
		return at
	}
	return m.CreatedAt
}

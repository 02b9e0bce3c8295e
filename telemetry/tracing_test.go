package telemetry_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/telemetry"
)

// traces records spans, and creates those of producers.
type traces struct {
	recorder *tracetest.SpanRecorder
	provider *sdktrace.TracerProvider
}

func newTraces() *traces {
	recorder := tracetest.NewSpanRecorder()
	return &traces{recorder, sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))}
}

// enqueue returns a producer's span, and the headers that Config.Inject gives its message.
func (t *traces) enqueue() (trace.SpanContext, map[string]string) {
	ctx, span := t.provider.Tracer("producer").Start(context.Background(), "place order")
	defer span.End()
	headers := make(map[string]string)
	propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(headers))
	return span.SpanContext(), headers
}

// sent returns the relay's spans by message id. The call's span is under "".
func (t *traces) sent() map[string]sdktrace.ReadOnlySpan {
	spans := make(map[string]sdktrace.ReadOnlySpan)
	for _, s := range t.recorder.Ended() {
		if strings.HasPrefix(s.Name(), "send") {
			spans[attributes(s)["messaging.message.id"]] = s
		}
	}
	return spans
}

func attributes(s sdktrace.ReadOnlySpan) map[string]string {
	all := make(map[string]string)
	for _, kv := range s.Attributes() {
		all[string(kv.Key)] = kv.Value.String()
	}
	return all
}

// Every message's span is in its producer's trace, and linked with the call's.
func TestBatchJoinsTheProducersTraces(t *testing.T) {
	traces := newTraces()
	o := observer(t, telemetry.Config{TracerProvider: traces.provider, System: "nats"})
	var (
		producers []trace.SpanContext
		e         = relay.Attempted{Lane: 3, Took: time.Second}
	)
	for i := range 3 {
		producer, headers := traces.enqueue()
		producers = append(producers, producer)
		e.Messages, e.Errors = append(e.Messages, message("orders", fmt.Sprint("ann", i), headers)), append(e.Errors, nil)
	}
	e.Messages, e.Errors = append(e.Messages, message("orders", "", nil)), append(e.Errors, nil) // a message without a trace
	e.Errors[1] = relay.Permanent(errors.New("too large"))
	o.Observe(e)

	spans := traces.sent()
	call := spans[""]
	if call == nil || len(spans) != 4 {
		t.Fatalf("the spans are %v, want the call's and three messages'", spans)
	}
	if got := call.EndTime().Sub(call.StartTime()); got != time.Second {
		t.Errorf("the call's span took %v, want 1s", got)
	}
	if got := attributes(call); got["messaging.batch.message_count"] != "4" || got["messaging.system"] != "nats" || got["outbox.failed_count"] != "1" {
		t.Errorf("the call's attributes are %v, want 4 messages, 1 failed, and the system nats", got)
	}
	if call.SpanKind() != trace.SpanKindClient || call.Status().Code != codes.Unset || len(call.Links()) != 3 {
		t.Errorf("the call's span is %v, %v, with %d links; want client, unset and 3", call.SpanKind(), call.Status(), len(call.Links()))
	}
	for i, producer := range producers {
		s := spans[e.Messages[i].ID.String()]
		switch {
		case s == nil:
			t.Fatalf("message %d has no span", i)
		case s.SpanContext().TraceID() != producer.TraceID() || s.Parent().SpanID() != producer.SpanID():
			t.Errorf("message %d's span is not its producer's child", i)
		case s.SpanKind() != trace.SpanKindClient || s.Name() != "send orders":
			t.Errorf("message %d's span is %q, %v, want send orders, client", i, s.Name(), s.SpanKind())
		case len(s.Links()) != 2 || s.Links()[1].SpanContext.SpanID() != producer.SpanID() || !s.Links()[0].SpanContext.Equal(call.SpanContext()):
			t.Errorf("message %d's span is not linked with the call's and the producer's", i)
		case !call.Links()[i].SpanContext.Equal(s.SpanContext()):
			t.Errorf("the call's span is not linked with message %d's", i)
		case (s.Status().Code == codes.Error) != (i == 1):
			t.Errorf("message %d's span has the status %v, want an error only for message 1", i, s.Status())
		}
	}
	got := attributes(spans[e.Messages[1].ID.String()])
	for name, want := range map[string]string{
		"messaging.destination.name": "orders", "messaging.operation.type": "send", "error.type": "permanent",
		"outbox.lane": "3", "outbox.epoch": "7", "outbox.attempt": "1", "outbox.seq": "42", "outbox.type": "order.placed",
		"outbox.key_hash": fmt.Sprint(dialect.KeyHash("ann1")),
	} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
	for _, s := range spans {
		for name, value := range attributes(s) {
			if strings.HasPrefix(value, "ann") || strings.Contains(value, "hunter2") {
				t.Errorf("attribute %s shows the private value %q", name, value)
			}
		}
	}
}

// A message that is alone in its call is one span.
func TestSingleMessage(t *testing.T) {
	traces := newTraces()
	o := observer(t, telemetry.Config{TracerProvider: traces.provider, Keys: true})
	producer, headers := traces.enqueue()
	one := message("orders", "ann", headers)
	o.Observe(relay.Attempted{Messages: []relay.Message{one}, Errors: []error{nil}})
	spans := traces.sent()
	s := spans[one.ID.String()]
	if len(spans) != 1 || s == nil || s.Parent().SpanID() != producer.SpanID() {
		t.Fatalf("the spans are %v, want only the message's, as its producer's child", spans)
	}
	if got := attributes(s)["outbox.key"]; got != "ann" {
		t.Errorf("with Keys the key is %q, want ann", got)
	}
}

// Unsampled traces are not recorded, and a malformed header is harmless.
func TestUnsampled(t *testing.T) {
	traces := newTraces()
	o := observer(t, telemetry.Config{TracerProvider: traces.provider})
	unsampled := message("orders", "", map[string]string{"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"})
	malformed := message("orders", "", map[string]string{"traceparent": "ann"})
	o.Observe(relay.Attempted{Messages: []relay.Message{unsampled, malformed}, Errors: []error{nil, nil}})
	spans := traces.sent()
	if len(spans) != 1 || spans[""] == nil || len(spans[""].Links()) != 0 {
		t.Errorf("the spans are %v, want only the call's, without links", spans)
	}
}

func TestDestinationHasTheBrokersName(t *testing.T) {
	traces, m := newTraces(), newMetrics(t)
	o := observer(t, telemetry.Config{
		TracerProvider: traces.provider, MeterProvider: m.provider, Topics: []string{"orders"}, ServerAddress: "broker", ServerPort: 9092,
		Destination: func(topic string) string { return "shop." + topic },
	})
	_, headers := traces.enqueue()
	err := errors.New("no")
	o.Observe(relay.Attempted{Messages: []relay.Message{message("orders", "a", headers), message("orders", "b", headers)}, Errors: []error{err, err}})
	if n := len(traces.sent()); n != 3 {
		t.Fatalf("%d spans, want 3", n)
	}
	for _, s := range traces.sent() {
		a := attributes(s)
		got := strings.Join([]string{s.Name(), a["messaging.destination.name"], a["outbox.topic"], a["server.address"], a["server.port"], a["error.type"]}, "|")
		if want := "send shop.orders|shop.orders|orders|broker|9092|refused"; got != want {
			t.Errorf("the span's name and attributes are %s, want %s", got, want)
		}
	}
	const common = "messaging.operation.name=send,messaging.system=outbox"
	m.want(map[string]float64{
		"messaging.client.sent.messages{error.type=refused,messaging.destination.name=shop.orders," + common + ",outbox.topic=orders}": 2,
		"messaging.client.sent.messages{error.type=timeout,messaging.destination.name=_OTHER," + common + "}":                          0,
	})
}

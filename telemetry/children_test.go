package telemetry_test

import (
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/outbox-suite/outbox/telemetry"
)

func TestChildSpansOnly(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	driver := telemetry.ChildSpansOnly(provider).Tracer("driver")
	ctx, poll := driver.Start(t.Context(), "poll")
	_, rows := driver.Start(ctx, "the poll's rows")
	rows.End()
	poll.End()
	ctx, request := provider.Tracer("service").Start(t.Context(), "request")
	defer request.End()
	_, insert := driver.Start(ctx, "insert")
	insert.End()
	if got := spans.Ended(); len(got) != 1 || !got[0].Parent().Equal(request.SpanContext()) {
		t.Errorf("got %d spans, want only the request's child", len(got))
	}
}

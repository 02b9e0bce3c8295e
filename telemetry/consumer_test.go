package telemetry_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/telemetry"
)

const billing = "messaging.consumer.group.name=billing,outbox=billing"

// watched returns a consumer with telemetry. The handler takes the type "order.placed".
func watched(t *testing.T, db *sql.DB, cfg telemetry.Config, timeout time.Duration, handler func(context.Context, *sql.Tx, struct{}) error) (*consumer.Consumer, func() error) {
	t.Helper()
	c, err := consumer.Open(t.Context(), db, sqlite.New(), consumer.Config{
		Name: "billing", SkipUnknown: true, Logger: slog.New(slog.DiscardHandler),
		Relay: relay.Config{UntilEmpty: true, RetryMin: time.Millisecond, RetryMax: time.Millisecond, PublishTimeout: timeout},
	})
	if err != nil {
		t.Fatal(err)
	}
	consumer.Handle(c, outbox.Event[struct{}]{Type: "order.placed"}, handler)
	cfg.StatsTimeout = time.Minute
	stop, err := telemetry.WatchConsumer(c, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c, stop
}

// hand stores messages for c, and runs it until done reports true.
func hand(ctx context.Context, t *testing.T, c *consumer.Consumer, done func() bool, messages ...relay.Message) {
	t.Helper()
	for i := range messages {
		messages[i].Payload = nil
	}
	if err := errors.Join(append(c.Receiver().Publish(ctx, messages), c.Receiver().Close())...); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the handlers", func() bool {
		if err := c.Run(ctx); err != nil && ctx.Err() == nil {
			t.Fatal(err)
		}
		return done()
	})
}

// Each message of a batch counts once, however often the batch was split.
func TestBatchMetrics(t *testing.T) {
	m := newMetrics(t)
	c, stop := watched(t, outboxtest.New(t, outbox.Config{}).DB(), telemetry.Config{MeterProvider: m.provider}, time.Hour, func(context.Context, *sql.Tx, struct{}) error { return nil })
	defer stop() //nolint:errcheck // the test is over
	consumer.HandleBatch(c, outbox.Event[struct{}]{Type: "batched"}, func(ctx context.Context, _ *sql.Tx, _ []struct{}) error {
		if all := consumer.Messages(ctx); all[len(all)-1].Revision == 5 {
			return consumer.Permanent(errors.New("no"))
		}
		return nil
	})
	var batch []relay.Message
	for i := range 5 {
		batch = append(batch, message("orders", "k", nil))
		batch[i].Type, batch[i].Revision = "batched", int64(i+1)
	}
	hand(t.Context(), t, c, func() bool { return true }, batch...)
	m.want(map[string]float64{
		"outbox.consumer.messages{" + billing + ",outcome=handled}": 4,
		"outbox.consumer.messages{" + billing + ",outcome=failed}":  1,
	})
}

// Only a type with a handler gets a series, even if the handler is added after the telemetry.
func TestDurationByType(t *testing.T) { bubble.Test(t, testDurationByType) }

func testDurationByType(t *testing.T) {
	const nap = time.Second
	m := newMetrics(t)
	db := outboxtest.New(t, outbox.Config{}).DB()
	db.SetMaxOpenConns(1) // SQLite sleeps while another connection writes, which would add to the batch's time
	c, stop := watched(t, db, telemetry.Config{MeterProvider: m.provider}, time.Hour, func(context.Context, *sql.Tx, struct{}) error {
		return consumer.Permanent(errors.New("no"))
	})
	defer stop() //nolint:errcheck // the test is over
	consumer.HandleBatch(c, outbox.Event[struct{}]{Type: "batched"}, func(context.Context, *sql.Tx, []struct{}) error {
		time.Sleep(nap)
		return nil
	})
	c.Ignore("ignored")
	var messages []relay.Message
	for _, name := range []string{"order.placed", "batched", "batched", "ignored", "unknown"} {
		one := message("orders", name, nil)
		one.Type = name
		messages = append(messages, one)
	}
	hand(t.Context(), t, c, func() bool { return true }, messages...)

	const series = "outbox.consumer.handler.duration{" + billing + ",type="
	m.want(map[string]float64{series + "order.placed} count": 1, series + "batched} count": 2})
	absent(t, m, series+"ignored", series+"unknown")
	m.want(map[string]float64{series + "batched} sum": 2 * nap.Seconds()})
}

func TestConsumerMetrics(t *testing.T) {
	m := newMetrics(t)
	var handled atomic.Bool
	c, stop := watched(t, outboxtest.New(t, outbox.Config{}).DB(), telemetry.Config{MeterProvider: m.provider}, time.Hour, func(ctx context.Context, _ *sql.Tx, _ struct{}) error {
		switch m := consumer.Message(ctx); {
		case m.Key == "poison":
			return consumer.Permanent(errors.New("no"))
		case m.Attempt == 1:
			return errors.New("not yet")
		}
		handled.Store(true)
		return nil
	})
	old, unknown := message("orders", "a", nil), message("orders", "b", nil)
	old.CreatedAt, unknown.Type = time.Now().Add(-24*time.Hour), "order.shipped"
	hand(t.Context(), t, c, handled.Load, old, old, unknown, message("orders", "poison", nil))

	const process = "messaging.consumer.group.name=billing,messaging.operation.name=process,messaging.system=outbox,outbox=billing} count"
	m.want(map[string]float64{
		"outbox.receiver.messages{" + billing + ",outcome=stored}":               3,
		"outbox.receiver.messages{" + billing + ",outcome=duplicate}":            1,
		"outbox.consumer.messages{" + billing + ",outcome=handled}":              1,
		"outbox.consumer.messages{" + billing + ",outcome=skipped}":              1,
		"outbox.consumer.messages{" + billing + ",outcome=failed}":               2,
		"outbox.consumer.messages{" + billing + ",outcome=duplicate}":            0,
		"outbox.consumer.lag{" + billing + "} count":                             1,
		"messaging.process.duration{" + process:                                  2,
		"messaging.process.duration{error.type=refused," + process:               1,
		"messaging.process.duration{error.type=permanent," + process:             1,
		"outbox.relay.messages{error.type=refused,outbox=billing,outcome=retry}": 1,
		"outbox.messages{outbox=billing,state=dead}":                             1,
	})
	all, err := m.read()
	if lag := all["outbox.consumer.lag{"+billing+"} sum"]; err != nil || lag < 24*3600 || lag > 25*3600 {
		t.Errorf("the lag is %v seconds (error: %v), want the day since the producer's enqueue", lag, err)
	}
	absent(t, m, "messaging.client.", "outbox.publish.", "outbox.receiver.running", "outbox.receiver.waiting")
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	absent(t, m, "outbox.receiver.", "outbox.messages")
}

// absent checks that no metric begins with one of the prefixes.
func absent(t *testing.T, m *metrics, prefixes ...string) {
	t.Helper()
	all := m.all()
	for name := range all {
		for _, prefix := range prefixes {
			if strings.HasPrefix(name, prefix) {
				t.Errorf("metric %s exists, want it absent", name)
			}
		}
	}
}

// Each attempt has a span in the producer's trace, and what the handler enqueues continues it.
func TestTraceContinuesThroughHandler(t *testing.T) {
	traces := newTraces()
	outgoing := outboxtest.New(t, outbox.Config{Inject: func(ctx context.Context, headers map[string]string) {
		propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(headers))
	}})
	var next atomic.Pointer[uuid.UUID]
	c, _ := watched(t, outgoing.DB(), telemetry.Config{TracerProvider: traces.provider}, time.Hour, func(ctx context.Context, tx *sql.Tx, _ struct{}) error {
		switch m := consumer.Message(ctx); {
		case m.Key == "untraced":
			return nil
		case m.Attempt == 1:
			return errors.New("not yet")
		}
		id, err := outbox.Event[int]{Topic: "invoices", Type: "invoice.sent"}.Enqueue(ctx, outgoing, tx, "k", 1)
		next.Store(&id)
		return err
	})
	producer, headers := traces.enqueue()
	traced, untraced := message("orders", "ann", headers), message("orders", "untraced", nil)
	ctx, main := traces.provider.Tracer("service").Start(t.Context(), "main")
	hand(ctx, t, c, func() bool { return next.Load() != nil }, traced, untraced)

	var attempts []sdktrace.ReadOnlySpan
	for _, s := range traces.recorder.Ended()[1:] {
		a := attributes(s)
		if s.Name() != "process orders" || s.SpanKind() != trace.SpanKindConsumer || a["messaging.operation.type"] != "process" || a["outbox.key"] != "" {
			t.Errorf("a span is %q, %v, with %v; want process orders, consumer, without the key", s.Name(), s.SpanKind(), a)
		}
		if a["messaging.message.id"] == traced.ID.String() {
			attempts = append(attempts, s)
		} else if s.Parent().IsValid() || s.SpanContext().TraceID() == main.SpanContext().TraceID() {
			t.Error("the span of a message without a trace has a parent, want it to begin a trace")
		}
	}
	if len(attempts) != 2 || len(traces.recorder.Ended()) != 4 {
		t.Fatalf("the traced message has %d of %d spans, want 2 of 4", len(attempts), len(traces.recorder.Ended()))
	}
	for i, want := range []string{"failed", "handled"} {
		s := attempts[i]
		if s.SpanContext().TraceID() != producer.TraceID() || s.Parent().SpanID() != producer.SpanID() || len(s.Links()) != 1 {
			t.Errorf("attempt %d is not the producer's child, with a link to it", i+1)
		}
		if got := attributes(s)["outbox.outcome"]; got != want || (s.Status().Code == codes.Error) != (i == 0) {
			t.Errorf("attempt %d has the outcome %s and the status %v, want %s", i+1, got, s.Status(), want)
		}
	}
	content, _, err := outgoing.Content(t.Context(), *next.Load(), false)
	if want := fmt.Sprintf("%s-%s", producer.TraceID(), attempts[1].SpanContext().SpanID()); err != nil || !strings.Contains(content.Headers, want) {
		t.Errorf("the handler's message has the headers %s (error: %v), want a traceparent with %s", content.Headers, err, want)
	}
}

// In real time, the timeout could end the transaction's start instead of the handler.
func TestHandlerTimeoutIsNoRefusal(t *testing.T) { bubble.Test(t, testHandlerTimeoutIsNoRefusal) }

func testHandlerTimeoutIsNoRefusal(t *testing.T) {
	traces := newTraces()
	c, _ := watched(t, outboxtest.New(t, outbox.Config{}).DB(), telemetry.Config{TracerProvider: traces.provider}, 20*time.Millisecond, func(ctx context.Context, _ *sql.Tx, _ struct{}) error {
		<-ctx.Done()
		return ctx.Err()
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	c.Observe(relay.ObserverFunc(func(e relay.Event) {
		if _, ok := e.(relay.Attempted); ok {
			stop() // the relay would try again and again
		}
	}))
	hand(ctx, t, c, func() bool { return len(traces.recorder.Ended()) > 0 }, message("orders", "a", nil))
	if got := attributes(traces.recorder.Ended()[0])["error.type"]; got != relay.KindTimeout {
		t.Errorf("error.type is %q, want %q", got, relay.KindTimeout)
	}
}

// turns is a source that runs each function that it is sent, until one returns an error.
type turns chan func(context.Context, receive.Sink) error

func (turns) String() string { return "a test" }

func (s turns) Receive(ctx context.Context, sink receive.Sink) (err error) {
	for err == nil {
		select {
		case turn := <-s:
			err = turn(ctx, sink)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

func TestReceiverMetrics(t *testing.T) {
	m := newMetrics(t)
	r, err := receive.New(outboxtest.New(t, outbox.Config{}), receive.Config{Name: "billing", MaxBacklog: 1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := telemetry.WatchReceiver(r, telemetry.Config{MeterProvider: m.provider, Outbox: "billing"}); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	source, ended := make(turns), make(chan error, 1)
	go func() { ended <- r.Run(ctx, source) }()
	gauges := func(running, failing, full float64) {
		t.Helper()
		m.want(map[string]float64{
			"outbox.receiver.running{" + billing + "}": running, "outbox.receiver.failing{" + billing + "}": failing, "outbox.receiver.full{" + billing + "}": full,
		})
	}

	source <- func(context.Context, receive.Sink) error { return errors.New("no connection") }
	await.True(t, "the failure", func() bool { return r.State().Failure != "" })
	gauges(1, 1, 0)
	absent(t, m, "outbox.receiver.waiting")

	source <- func(ctx context.Context, sink receive.Sink) error {
		sink.Waiting(7)
		if err := receive.MemoryOf(sink).Lost(ctx, receive.Loss{ID: "1", Messages: 80}); err != nil {
			return err
		}
		garbage := []receive.Delivery{{Topic: "orders", Body: []byte("?")}}
		return errors.Join(sink.Store(ctx, garbage), sink.Store(ctx, garbage))
	}
	await.True(t, "a full backlog", func() bool { return r.State().Full })
	gauges(1, 0, 1)
	m.want(map[string]float64{"outbox.receiver.waiting{" + billing + "}": 7, "outbox.receiver.messages{" + billing + ",outcome=undecodable}": 1})
	m.want(map[string]float64{"outbox.receiver.losses{" + billing + "}": 1, "outbox.receiver.messages{" + billing + ",outcome=lost}": 80})

	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	gauges(0, 0, 0)
	absent(t, m, "outbox.receiver.waiting")
}

// A background job joins its request's trace. It gets the baggage only if the propagator has that.
func TestJobKeepsItsTrace(t *testing.T) {
	both := propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
	for want, propagator := range map[string]propagation.TextMapPropagator{"": nil, "tenant=acme": both} {
		traces := telemetry.Config{TracerProvider: sdktrace.NewTracerProvider(), Propagator: propagator}
		c, err := consumer.Open(t.Context(), outboxtest.New(t, outbox.Config{}).DB(), sqlite.New(), consumer.Config{
			Name: "jobs", Outbox: &outbox.Config{Inject: traces.Inject}, Relay: relay.Config{UntilEmpty: true},
		})
		if err != nil {
			t.Fatal(err)
		}
		job := outbox.Event[int]{Topic: "jobs", Type: "mail.requested"}
		var gotTrace trace.TraceID
		var got string
		consumer.Handle(c, job, func(ctx context.Context, _ *sql.Tx, _ int) error {
			gotTrace, got = trace.SpanContextFromContext(ctx).TraceID(), baggage.FromContext(ctx).String()
			return nil
		})
		stop, err := telemetry.WatchConsumer(c, traces)
		if err != nil {
			t.Fatal(err)
		}
		ctx := both.Extract(t.Context(), propagation.MapCarrier{"baggage": "tenant=acme"})
		ctx, request := traces.TracerProvider.Tracer("shop").Start(ctx, "request")
		err = c.Outbox().InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := job.Enqueue(ctx, c.Outbox(), tx, "k", 1)
			return err
		})
		request.End()
		if err := errors.Join(err, c.Run(t.Context()), stop()); err != nil {
			t.Fatal(err)
		}
		if wantTrace := request.SpanContext().TraceID(); gotTrace != wantTrace || got != want {
			t.Errorf("the job has the trace %s and the baggage %q, want %s and %q", gotTrace, got, wantTrace, want)
		}
	}
}

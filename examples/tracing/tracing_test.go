package tracing

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/XSAM/otelsql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	uptrace "github.com/uptrace/opentelemetry-go-extra/otelsql"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	datadog "gopkg.in/DataDog/dd-trace-go.v1/contrib/database/sql"
	"gopkg.in/DataDog/dd-trace-go.v1/ddtrace/mocktracer"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/telemetry"
)

func TestMain(m *testing.M) { os.Exit(enginetest.Main(m, pgtest.Engine)) }

var pools = map[string]func(dsn string) (*sql.DB, error){
	"otelsql":    OpenPool,
	"unfiltered": func(dsn string) (*sql.DB, error) { return otelsql.Open("pgx", dsn) },
	"uptrace": func(dsn string) (*sql.DB, error) {
		return uptrace.Open("pgx", dsn, uptrace.WithTracerProvider(telemetry.ChildSpansOnly(otel.GetTracerProvider())))
	},
	"datadog": func(dsn string) (*sql.DB, error) {
		datadog.Register("pgx", stdlib.GetDefaultDriver())
		return datadog.Open("pgx", dsn, datadog.WithChildSpansOnly())
	},
}

var job = outbox.Event[int]{Topic: "jobs", Type: "mail.requested"}

// A service has a consumer on a wrapped pool, and records its spans.
type service struct {
	*storetest.Fixture
	t       *testing.T
	jobs    *consumer.Consumer
	spans   *tracetest.SpanRecorder
	datadog mocktracer.Tracer
}

// onPools runs test for each named pool. The providers are global, so nothing runs in parallel.
func onPools(t *testing.T, test func(s *service, pool string), names ...string) {
	t.Helper()
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			s := &service{Fixture: pgtest.New(t, optin.Servers(t, "postgres")[0].DSN), t: t, spans: tracetest.NewSpanRecorder(), datadog: mocktracer.Start()}
			t.Cleanup(s.datadog.Stop)
			otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(s.spans)))
			otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{}))
			s.Migrate()
			db, err := pools[name](dsns.With(s.DSN, "search_path", s.SQL("{schema}")))
			s.OK(err)
			t.Cleanup(func() { _ = db.Close() })
			jobs, unwatch, err := OpenJobs(t.Context(), db)
			s.OK(err)
			t.Cleanup(func() { s.OK(unwatch()) })
			s.jobs = jobs
			test(s, name)
		})
	}
}

// start calls run until the test ends.
func (s *service) start(run func(context.Context) error) {
	ended := make(chan error)
	go func() { ended <- run(s.t.Context()) }()
	s.t.Cleanup(func() { s.OK(<-ended) })
}

func (s *service) enqueue(ctx context.Context) {
	s.OK(s.jobs.Outbox().InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := job.Enqueue(ctx, s.jobs.Outbox(), tx, "k", 7)
		return err
	}))
}

// A polls counts a relay's polls.
type polls struct{ atomic.Int64 }

func (p *polls) Observe(e relay.Event) {
	if _, ok := e.(relay.Polled); ok {
		p.Add(1)
	}
}

func TestIdleServiceMakesNoSpans(t *testing.T) {
	onPools(t, func(s *service, pool string) {
		var ofRelay, ofConsumer polls
		observer, err := telemetry.New(telemetry.Config{})
		s.OK(err)
		accept := relay.PublisherFunc(func(context.Context, []relay.Message) []error { return nil })
		r, err := relay.New(s.Box(s.jobs.Outbox().DB()), accept, relay.Config{Observer: relay.Observers(observer, &ofRelay)})
		s.OK(err)
		s.jobs.Observe(&ofConsumer)
		consumer.Handle(s.jobs, job, func(context.Context, *sql.Tx, int) error { return nil })
		s.spans.Reset()
		s.start(r.Run)
		s.start(s.jobs.Run)
		s.Await("ten polls each", func() bool { return min(ofRelay.Load(), ofConsumer.Load()) >= 10 })
		spans := len(s.spans.Started()) + len(s.datadog.FinishedSpans())
		s.Is(fmt.Sprintf("any spans (%d)", spans), spans > 0, pool == "unfiltered")
	}, "otelsql", "uptrace", "datadog", "unfiltered")
}

func TestHandlerStaysInTheTrace(t *testing.T) {
	const statement = "SELECT 'in the handler'"
	onPools(t, func(s *service, _ string) {
		var tenant atomic.Value
		consumer.Handle(s.jobs, job, func(ctx context.Context, tx *sql.Tx, _ int) error {
			_, err := tx.ExecContext(ctx, statement)
			tenant.Store(baggage.FromContext(ctx).Member("tenant").Value())
			return err
		})
		s.start(s.jobs.Run)
		ctx := otel.GetTextMapPropagator().Extract(s.t.Context(), propagation.MapCarrier{"baggage": "tenant=acme"})
		ctx, request := otel.Tracer("shop").Start(ctx, "request")
		s.enqueue(ctx)
		request.End()
		s.Await("the job's end", func() bool { return s.Count(`SELECT count(*) FROM {schema}.jobs`) == 0 })
		s.Is("the baggage's tenant", tenant.Load(), "acme")
		found := false
		for _, span := range s.spans.Ended() {
			s.Is("the trace of "+span.Name(), span.SpanContext().TraceID(), request.SpanContext().TraceID())
			found = found || slices.ContainsFunc(span.Attributes(), func(a attribute.KeyValue) bool { return a.Value.AsString() == statement })
		}
		s.Is("a span of the handler's statement", found, true)
	}, "otelsql", "uptrace")
}

func TestPgxHandlerRuns(t *testing.T) {
	onPools(t, func(s *service, _ string) {
		s.Exec(`CREATE TABLE {schema}.mail (n int)`)
		consumer.HandleWith(s.jobs, postgres.Begin, job, func(ctx context.Context, tx pgx.Tx, n int) error {
			_, err := tx.Exec(ctx, `INSERT INTO mail VALUES ($1)`, n)
			return err
		})
		s.start(s.jobs.Run)
		s.enqueue(s.t.Context())
		s.Await("the handler's commit", func() bool { return s.Count(`SELECT count(*) FROM {schema}.mail`) == 1 })
		s.Await("a ready consumer", func() bool { return s.jobs.Ready(s.t.Context()) == nil })
	}, "otelsql", "datadog")
}

func TestListen(t *testing.T) {
	onPools(t, func(s *service, _ string) {
		waker, _ := dialect.As[dialect.Waker](s.Store)
		db := s.jobs.Outbox().DB()
		var woken atomic.Bool
		s.start(func(ctx context.Context) error {
			if err := waker.Listen(ctx, db, []dialect.Tables{s.Tables}, func(int) { woken.Store(true) }); !woken.Load() {
				return err
			}
			return nil
		})
		s.Await("a signal", func() bool {
			s.OK(waker.Wake(s.t.Context(), db))
			return woken.Load()
		})
	}, "otelsql", "datadog")
}

func TestHiddenPgxIsNeverReady(t *testing.T) {
	onPools(t, func(s *service, _ string) {
		consumer.HandleWith(s.jobs, postgres.Begin, job, func(context.Context, pgx.Tx, int) error { return nil })
		s.start(s.jobs.Run)
		s.Await("the consumer's start", func() bool { return !strings.Contains(fmt.Sprint(s.jobs.Ready(s.t.Context())), "not running") })
		s.Says(s.jobs.Ready(s.t.Context()), "otelsql.otelConn", "without a wrapper")
	}, "uptrace")
}

// A wrapper may change arguments and errors, so each runs all the engine's operations.
func TestOperations(t *testing.T) {
	onPools(t, func(s *service, _ string) {
		s.DB = s.jobs.Outbox().DB()
		pgtest.Everything(s.Fixture)
	}, "otelsql", "uptrace", "datadog")
}

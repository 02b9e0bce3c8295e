// Package tracing holds the code of docs/operate/tracing.md. Its tests run the wrappers that trace SQL drivers.
//
//nolint:contextcheck // WatchConsumer takes no context
package tracing

import (
	"context"
	"database/sql"

	"github.com/XSAM/otelsql"
	"go.opentelemetry.io/otel"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/telemetry"
)

// OpenPool returns a pool that traces the statements of requests and handlers, but no polls.
func OpenPool(dsn string) (*sql.DB, error) {
	children := telemetry.ChildSpansOnly(otel.GetTracerProvider())
	return otelsql.Open("pgx", dsn, otelsql.WithTracerProvider(children))
}

// OpenJobs returns a consumer whose jobs continue the trace of their request. Call unwatch after Run.
func OpenJobs(ctx context.Context, db *sql.DB) (jobs *consumer.Consumer, unwatch func() error, err error) {
	traces := telemetry.Config{Propagator: otel.GetTextMapPropagator()}
	jobs, err = consumer.Open(ctx, db, postgres.New(), consumer.Config{
		Name:   "jobs",
		Outbox: &outbox.Config{Inject: traces.Inject},
	})
	if err != nil {
		return nil, nil, err
	}
	unwatch, err = telemetry.WatchConsumer(jobs, traces)
	return jobs, unwatch, err
}

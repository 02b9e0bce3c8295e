package tracing

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/XSAM/otelsql"
	uptrace "github.com/uptrace/opentelemetry-go-extra/otelsql"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/relay"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestOracleStandIn traces the connector from oracle.NewConnector, and plain go-ora.
func TestOracleStandIn(t *testing.T) {
	server, err := ora.Start(t.Context(), optin.Servers(t, "postgres")[0].DSN)
	must(t, err)
	t.Cleanup(func() { must(t, server.Close(context.WithoutCancel(t.Context()))) })

	for name, wrap := range map[string]func(driver.Connector) *sql.DB{
		"otelsql": func(c driver.Connector) *sql.DB { return otelsql.OpenDB(c) },
		"uptrace": func(c driver.Connector) *sql.DB { return uptrace.OpenDB(c) },
	} {
		t.Run(name, func(t *testing.T) {
			spans := tracetest.NewSpanRecorder()
			otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
			connector, err := oracle.NewConnector(server.DSN())
			must(t, err)
			db := wrap(connector)
			defer db.Close()
			var log strings.Builder
			box, err := outbox.New(db, oracle.New(), outbox.Config{Prefix: name, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			must(t, err)
			_, err = box.Migrate(t.Context())
			must(t, err)
			must(t, box.Check(t.Context()))
			if hides := name == "uptrace"; strings.Contains(log.String(), "oracle.NewConnector") != hides {
				t.Errorf("Check logged %q, want a warning about the pool: %t", log.String(), hides)
			}

			in, err := inbox.New(oracle.New(), inbox.Config{Prefix: name})
			must(t, err)
			spans.Reset()
			_, err = in.Handle(t.Context(), db, "billing", "id", func(ctx context.Context, tx *sql.Tx) error {
				_, err := job.Enqueue(ctx, box, tx, "k", 7)
				return err
			})
			must(t, err)
			if !slices.ContainsFunc(spans.Ended(), func(s sdktrace.ReadOnlySpan) bool { return strings.HasSuffix(strings.ToLower(s.Name()), "commit") }) {
				t.Error("the commit has no span")
			}
			published := 0
			r, err := relay.New(box, relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
				published += len(messages)
				return nil
			}), relay.Config{UntilEmpty: true})
			must(t, err)
			must(t, r.Run(t.Context()))
			if published != 1 {
				t.Errorf("%d messages were published, want 1", published)
			}
		})
	}

	t.Run("plain", func(t *testing.T) {
		db, err := otelsql.Open("oracle", server.DSN())
		must(t, err)
		defer db.Close()
		box, err := outbox.New(db, oracle.New(), outbox.Config{Prefix: "otelsql"})
		must(t, err)
		if err := box.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "oracle.NewConnector") {
			t.Errorf("Check returned %v, want a refusal with the remedy", err)
		}
	})
}

package integration_test

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/postgres/tail"
)

// TestConformance runs the relay scenarios with a tail as each relay's only waker.
func TestConformance(t *testing.T) {
	servers := containers.Servers(t, "postgres")
	server := servers[len(servers)-1] // prefer one that can be restarted
	owner, err := postgres.Open(server.DSN)
	if err != nil {
		t.Fatal(err)
	}
	defer owner.Close()
	var streams, wakes atomic.Int64
	var names sync.Map
	target := enginetest.Target(pgtest.Engine, server, server.DSN, "5432")
	target.Prefix, target.Short, target.Soak = "tailed", true, 5*time.Second
	target.Beside = func(ctx context.Context, db *sql.DB, tables dialect.Tables, wake func()) {
		if err := tail.Publish(ctx, owner, tables); err != nil {
			if ctx.Err() == nil {
				t.Error(err)
			}
			return
		}
		names.Store(tables.Prefix, true)
		beside, err := tail.New(db, tables, func() { wakes.Add(1); wake() }, tail.Config{
			RetryMin: 10 * time.Millisecond, RetryMax: time.Second,
			Observe: func(e tail.Event) {
				if _, ok := e.(tail.Streaming); ok {
					streams.Add(1)
				}
			},
		})
		if err != nil {
			t.Error(err)
			return
		}
		beside.Run(ctx)
	}
	report, err := conformance.Check(t.Context(), target, conformance.Options{
		Match: regexp.MustCompile("^(Relay/|Soak/|Enqueue/(CommitIsFound|LateCommitIsDelivered)$|Operator/InvariantHoldsUnderRaces$)"),
		OnResult: func(r conformance.Result) {
			if r.Status == conformance.Failed {
				t.Errorf("a scenario failed: %v", r)
			}
		},
	})
	if err != nil {
		t.Error(err)
	}
	t.Logf("%d scenarios, %d streams, %d wake-ups", len(report.Results), streams.Load(), wakes.Load())
	if streams.Load() == 0 || wakes.Load() <= 2*streams.Load() {
		t.Errorf("got %d streams and %d wake-ups, want more than two wake-ups for each stream", streams.Load(), wakes.Load())
	}
	names.Range(func(prefix, _ any) bool {
		if _, err := owner.ExecContext(context.WithoutCancel(t.Context()), fmt.Sprintf("DROP PUBLICATION %q", fmt.Sprint(prefix, "_tail"))); err != nil {
			t.Error(err)
		}
		return true
	})
}

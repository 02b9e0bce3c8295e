package integration_test

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/postgres/tail"
)

// affected lists the scenarios that a tail can affect.
var affected = []string{
	// It decides when a relay looks for work.
	"Enqueue/CommitIsFound", "Enqueue/LateCommitIsDelivered", "Relay/BackToWorkAtOnce", "Relay/PublishedOnceWithoutFaults",
	"Relay/Delayed", "Relay/RequeueKeepsOrder", "Relay/ReplaySameID", "Relay/OutageConsumesNoAttempts",
	// It uses the relay's pool, network and server.
	"Relay/NoTransactionWhilePublishing", "Relay/GracefulStop", "Relay/ConnectionLost", "Relay/SilentConnection",
	"Relay/HalfOpenConnection", "Relay/ServerRestart", "Relay/ServerCrash",
	// Its publication must allow every change to the tables.
	"Soak/EverythingAtOnce",
}

// TestConformance runs scenarios with a tail as each relay's only waker.
func TestConformance(t *testing.T) {
	servers := optin.Servers(t, "postgres")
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
	pattern := strings.Join(affected, "|")
	report, err := conformance.Check(t.Context(), target, conformance.Options{Match: regexp.MustCompile("^(" + pattern + ")$")})
	if err != nil {
		t.Error(err)
	}
	if len(report.Results) < len(affected) {
		t.Errorf("only %d of the scenarios %q ran", len(report.Results), affected)
	}
	for _, r := range report.Results {
		switch r.Status {
		case conformance.Passed:
		case conformance.Skipped:
			t.Logf("%s is skipped: %s", r.Name, r.Reason)
		default:
			t.Errorf("%s is %s with OUTBOX_SEED=%d\n%v", r.Name, r.Status, report.Seed, r)
		}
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

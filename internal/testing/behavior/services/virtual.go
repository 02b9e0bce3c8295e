package main

import (
	"context"
	"database/sql/driver"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	modernc "modernc.org/sqlite"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/sqlite"
)

// timedServices wait for minutes. So they run in virtual time, on SQLite and without a network.
var timedServices = map[string][]func(context.Context, *outbox.Outbox){
	"webhooks":  {quotaUsedUp, lastingRefusal, oneLimitedURL, lookedUp},
	"scheduled": {jobWithBacklog, jobUnderTraffic, jobWithStuckBacklog, jobWithFailedCount, jobWithoutCount},
}

// runInVirtualTime runs each part of a service on an outbox of its own, and exits. Only a test can have virtual time.
func runInVirtualTime(service string) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	// The database must see the same clock as the service.
	modernc.MustRegisterScalarFunction("unixepoch", 1, func(*modernc.FunctionContext, []driver.Value) (driver.Value, error) {
		return float64(time.Now().UnixMilli()) / 1000, nil
	})
	run := func(t *testing.T) {
		for _, part := range timedServices[service] {
			synctest.Test(t, func(t *testing.T) { //nolint:forbidigo // bubble is internal, and no service has the race detector
				db := must(sqlite.Open(filepath.Join(t.TempDir(), "outbox.db")))
				defer db.Close()
				box := must(outbox.New(db, sqlite.New(), outbox.Config{}))
				must(box.Migrate(t.Context()))
				part(t.Context(), box)
			})
		}
	}
	testing.Main(nil, []testing.InternalTest{{Name: service, F: run}}, nil, nil)
}

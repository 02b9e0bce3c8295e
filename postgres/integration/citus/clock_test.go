package citus_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
)

func TestClocksDiffer(t *testing.T) {
	cluster := citus.Start(t, 1)
	f := distributed(t, cluster.Coordinator.DSN)
	f.Is("warnings with one clock", f.Inspect().Warnings, "[]")

	worker := *f
	worker.DB = f.Open(dsns.With(cluster.Workers[0].DSN, "citus.enable_ddl_propagation", "off"))
	worker.Exec("ALTER FUNCTION pg_catalog.clock_timestamp RENAME TO true_time")
	for _, offset := range []string{"1 hour", "-1 hour"} {
		worker.Exec("CREATE OR REPLACE FUNCTION pg_catalog.clock_timestamp() RETURNS timestamptz RETURN true_time() + '" + offset + "'")
		f.Says(f.Inspect().Warnings, "clocks", "synchronize")
	}
}

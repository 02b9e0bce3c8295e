package citus_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres/tail"
)

func TestLayoutIsRefused(t *testing.T) {
	for change, want := range map[string]string{
		"create_distributed_table('{lane}', 'lane', shard_count => 2)":        "several nodes",
		"create_distributed_table('{inbox}', 'message_id', shard_count => 2)": "several nodes",
		"create_reference_table('{ready}')":                                   "several nodes",
		"create_distributed_table('{parked}', NULL, colocate_with => 'none')": "different nodes",
	} {
		t.Run(change, func(t *testing.T) {
			f := onCoordinator(t, citus.DSN(t))
			f.Exec("SELECT " + change)
			f.Says(f.Inspect().Problems, want, "citus_schema_distribute")
			f.MigrateFails(want)
		})
	}
}

func TestPlainTablesBesideShardedOnes(t *testing.T) {
	f := onCoordinator(t, citus.DSN(t))
	f.Exec("CREATE TABLE {thing} (id int)")
	f.Exec("SELECT create_distributed_table('{thing}', 'id', shard_count => 2)")
	warnings := f.Inspect().Warnings
	f.Says(warnings, "atomically", "citus_schema_distribute")
	_, remedy, _ := strings.Cut(warnings[0], " run ")
	remedy, then, _ := strings.Cut(remedy, ";")
	f.Insert(storetest.Message("a", ""), storetest.Message("b", ""))
	f.Script(remedy)
	f.Says(f.Inspect().Problems, "counter")
	f.Says(then, "outbox migrate")
	f.Migrate()
	f.Insert(storetest.Message("c", ""))
	f.Is("ready", f.ReadyTopics(), "[a b c]")
	f.Is("warnings after the remedy", f.Inspect().Warnings, "[]")
}

func TestOldCopiesOnTheCoordinator(t *testing.T) {
	for _, partitioned := range []bool{false, true} {
		f := onCoordinator(t, citus.DSN(t))
		if partitioned {
			_, err := f.Store.(dialect.Partitioner).PartitionDone(t.Context(), f.DB)
			f.OK(err)
		}
		f.Insert(storetest.Message("published", ""), storetest.Message("waiting", ""))
		f.Settle(f.Claim(1, "relay"), dialect.Settlement{Published: f.Refs("published"), Archive: true})
		f.Exec(distributeSQL)
		warnings := f.Inspect().Warnings
		f.Says(warnings, "keeps copies", "outbox_done")
		_, remedy, _ := strings.Cut(warnings[0], " run ")
		f.Script(remedy)
		f.Is("warnings after the remedy", f.Inspect().Warnings, "[]")
		f.Is("ready", f.ReadyTopics(), "[waiting]")
		f.Is("done", f.Count("SELECT count(*) FROM {done}"), 1)
	}
}

func TestWritesThroughAWorker(t *testing.T) {
	cluster := citus.Start(t, 1)
	f := distributed(t, cluster.Coordinator.DSN)
	stray := *f
	stray.DB = f.Open(cluster.Workers[0].DSN)
	stray.Bind()
	refused := func() {
		t.Helper()
		m := storetest.Message("refused", "")
		f.Says(stray.TryInsert(m), "connect to the coordinator")
		m.Delay = time.Hour
		f.Says(stray.TryInsert(m), "connect to the coordinator")
		f.Says(stray.Inspect().Problems, "is a worker")
		stray.MigrateFails("is a worker")
		f.Is("findings", f.Findings(false), "[]")
	}
	refused()

	// An outbox that is older than the extension has no constraint.
	f.Exec("ALTER TABLE {ready} DROP CONSTRAINT connect_to_the_citus_coordinator")
	f.Says(f.Inspect().Warnings, "through Citus workers")
	stray.Insert(storetest.Message("first", ""))
	f.Says(f.Inspect().Problems, "through a Citus worker")
	f.Migrate()
	f.Insert(storetest.Message("second", ""))
	refused()
	f.Is("ready", f.ReadyTopics(), "[first second]")
}

// Citus shortens the names of a shard's constraints.
func TestDuplicateWithLongPrefix(t *testing.T) {
	f := unmigrated(t, sharding(citus.DSN(t)))
	f.Tables.Prefix = strings.Repeat("p", 43)
	f.Bind()
	f.Migrate()
	for _, delay := range []time.Duration{0, time.Hour} {
		m := storetest.Message("twice", "")
		m.Delay = delay
		f.Insert(m)
		f.HasClass(f.TryInsert(m), dialect.Duplicate)
	}
	f.Exec("SELECT setval(pg_get_serial_sequence('{parked}', 'pos'), 1, false)")
	m := storetest.Message("other", "")
	m.Delay = time.Hour
	f.Says(f.TryInsert(m), "counter is behind")
}

func TestWhatIsOff(t *testing.T) {
	f := distributed(t, citus.DSN(t))
	f.Insert(storetest.Message("a", ""))
	h, err := f.Store.(dialect.Sweeper).Horizon(t.Context(), f.DB, dialect.Floors{})
	f.OK(err)
	f.Is("horizon", h, dialect.Horizon{})
	f.RefusesLog("on a worker")
	f.Says(tail.Publish(t.Context(), f.DB, f.Tables), "without the tail")
	_, err = f.Store.(dialect.Partitioner).PartitionDone(t.Context(), f.DB)
	f.Is("partitions are unsupported", errors.Is(err, errors.ErrUnsupported), true)
}

func TestPartitionedBeforeDistribution(t *testing.T) {
	f := onCoordinator(t, citus.DSN(t))
	partitioner := f.Store.(dialect.Partitioner)
	_, err := partitioner.PartitionDone(t.Context(), f.DB)
	f.OK(err)
	f.Exec(distributeSQL)
	f.Insert(storetest.Message("a", ""))
	f.Settle(f.Claim(1, "relay"), dialect.Settlement{Published: f.Refs("a"), Archive: true})
	kept, err := partitioner.KeepPartitions(t.Context(), f.DB, 0)
	f.OK(err)
	f.Is("partitions", kept, dialect.Partitions{})
	n, err := f.Store.Purge(t.Context(), f.DB, 0, 10)
	f.OK(err)
	f.Is("purged", n, 1)
}

func TestCounterIsRepaired(t *testing.T) {
	for name, change := range map[string]string{"managed": manageSQL, "distributed": distributeSQL} {
		t.Run(name, func(t *testing.T) {
			f := onCoordinator(t, citus.DSN(t))
			f.Exec(change)
			const set = "SELECT setval(pg_get_serial_sequence('{ready}', 'seq'), $1)"
			f.Exec(set, 100)
			f.Insert(storetest.Message("a", ""))
			f.Exec(set, 1)
			f.Insert(storetest.Message("b", ""), storetest.Message("c", ""))
			f.Says(f.Inspect().Problems, "counter")
			f.Migrate()
			f.Insert(storetest.Message("d", ""))
			f.Is("ready", f.ReadyTopics(), "[a b c d]")
		})
	}
}

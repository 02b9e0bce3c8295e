package citus_test

import (
	"database/sql"
	"reflect"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// storeEngine describes Citus to the store suite.
func storeEngine() *storetest.Engine {
	e := *pgtest.Engine
	e.Words = append([]string{"{now}", "statement_timestamp()"}, e.Words...)
	e.AddSeconds = "(((%s)::timestamptz AT TIME ZONE 'UTC' + interval '%d seconds') AT TIME ZONE 'UTC')" // immutable, for updates
	e.AwaitWaiter = func(f *storetest.Fixture, holder *sql.Tx) {
		var id int64
		f.OK(holder.QueryRowContext(f.Context(), "SELECT citus_backend_gpid()").Scan(&id))
		f.Await("a waiting session", func() bool {
			return f.Count("SELECT count(*) FROM citus_lock_waits WHERE blocking_gpid = $1", id) > 0
		})
	}
	return &e
}

// unmigrated returns a fixture without tables.
func unmigrated(t *testing.T, dsn string) *storetest.Fixture {
	t.Helper()
	f := storetest.New(t, storeEngine(), dsn)
	pgtest.DropLater(&f)
	return &f
}

// sharding returns a DSN whose sessions distribute each schema that they create.
func sharding(dsn string) string { return dsns.With(dsn, "citus.enable_schema_based_sharding", "on") }

func TestStore(t *testing.T) {
	dsn := sharding(citus.DSN(t))
	storetest.Run(t, func(t *testing.T) *storetest.Fixture { return unmigrated(t, dsn) })
}

// TestMutants changes the statements that only Citus gets.
func TestMutants(t *testing.T) {
	storetest.NeedMutants(t)
	f := unmigrated(t, sharding(citus.DSN(t)))
	inVariant := func(s dialect.Store) reflect.Value {
		_, err := s.Poll(t.Context(), f.DB, "me", 1) // detects the variant
		f.OK(err)
		return peek.Load(s, "detected").FieldByName("extra")
	}
	storetest.MutateGroups(t, f, "testdata/mutants.txt",
		storetest.Group{Statements: "citusArchive", Tests: "SettleOutcomes SettleNamedRows SettleRound", Home: inVariant},
		storetest.Group{
			Statements: "citusFence citusLockDue citusCopyDue citusDeleteDue",
			Tests:      "SurfaceOneLane Surface LostDuringSurface ThiefHasNotCommitted CancelAndSurface OtherLanesLocked",
			Home:       inVariant,
		},
	)
}

// distributed returns an outbox in a distributed schema.
func distributed(t *testing.T, dsn string) *storetest.Fixture {
	t.Helper()
	f := unmigrated(t, sharding(dsn))
	f.Migrate()
	f.Is("distributed", f.Count("SELECT count(*) FROM pg_dist_schema WHERE schemaid = $1::text::regnamespace", f.Tables.Schema), 1)
	return f
}

// onCoordinator returns an outbox in plain tables.
func onCoordinator(t *testing.T, dsn string) *storetest.Fixture {
	t.Helper()
	f := unmigrated(t, dsn)
	f.Migrate()
	return f
}

const (
	distributeSQL = "SELECT citus_schema_distribute('{schema}')"
	manageSQL     = "SELECT citus_add_local_table_to_metadata(oid) FROM pg_class WHERE relnamespace = '{schema}'::regnamespace AND relkind = 'r'"
)

// A store goes on when Citus takes over its tables.
func TestEveryLayout(t *testing.T) {
	for name, change := range map[string]string{"plain": "SELECT", "managed": manageSQL, "distributed": distributeSQL} {
		t.Run(name, func(t *testing.T) {
			f := onCoordinator(t, citus.DSN(t))
			f.Exec(change)
			pgtest.Everything(f)
		})
	}
}

// A statement must not involve any worker but the outbox's own.
func TestStoreWithoutTheOtherWorker(t *testing.T) {
	r := newRig(t, citus.Start(t, 2))
	f := distributed(t, r.Coordinator.DSN)
	for _, worker := range r.Workers {
		if worker != r.workerOf(f.Tables.Schema) {
			worker.Kill(t)
			defer worker.Start(t)
		}
	}
	f.DB.SetMaxIdleConns(0) // its sessions keep dead connections to the worker
	f.DB = f.Open(f.DSN)
	pgtest.Everything(f)
}

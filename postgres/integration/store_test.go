package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestStore(t *testing.T) {
	level.Gate(t, "runs the store suite")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		storetest.Run(t, func(t *testing.T) *storetest.Fixture { return &unmigrated(t, server.DSN).Fixture })
	})
}

func TestStoreOddNames(t *testing.T) {
	level.Long(t, "repeats the store suite")
	server := optin.Servers(t, "postgres")[0]
	storetest.RunWithUsersColumns(t, func(t *testing.T) *storetest.Fixture { return unmigrated(t, server.DSN).WithOddNames() })
}

func TestMutants(t *testing.T) {
	storetest.NeedMutants(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) { storetest.Mutate(t, &unmigrated(t, server.DSN).Fixture) })
}

// TestReplayBesideItsSettle replays a message while its previous replay is being settled. The two replays must get
// different numbers.
func TestReplayBesideItsSettle(t *testing.T) {
	level.Gate(t, "tests settles")
	onEach(t, func(t *testing.T, f *fixture) {
		leaving := map[string]string{
			"published": `WITH gone AS (DELETE FROM {ready} RETURNING *)
				INSERT INTO {done} (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, replay, attempts, outcome)
				SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, replay, 1, 'published' FROM gone`,
			"parked": `WITH gone AS (DELETE FROM {ready} RETURNING *)
				INSERT INTO {parked} (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, replay, state)
				SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, replay, 'dead' FROM gone`,
		}
		for how, statement := range leaving {
			f.Clear()
			f.Insert(storetest.Message("a", ""))
			f.Exec(leaving["published"])
			n, _, err := f.Store.Replay(t.Context(), f.DB, dialect.Filter{All: true}, nil, 100)
			f.OK(err)
			f.Is("replayed", n, 1)
			tx, pid := f.begin()
			f.ExecIn(tx, statement)
			second := storetest.Go(func() error {
				_, _, err := f.Store.Replay(t.Context(), f.DB, dialect.Filter{All: true}, nil, 100)
				return err
			})
			f.Await("a replay that waits or has ended", func() bool {
				return len(second) > 0 || f.Count(`SELECT count(*) FROM pg_stat_activity WHERE $1::int = ANY (pg_blocking_pids(pid))`, pid) > 0
			})
			f.OK(tx.Commit())
			f.OK(<-second)
			f.Is(how+": first replays", f.Count(`SELECT count(*) FROM (
				SELECT replay FROM {ready} UNION ALL SELECT replay FROM {parked} UNION ALL SELECT replay FROM {done}) AS x WHERE replay = 1`), 1)
		}
	})
}

func TestSurfaceGivesWay(t *testing.T) {
	level.Gate(t, "tests settles")
	onEach(t, func(_ *testing.T, f *fixture) { f.CheckSurfaceGivesWay() })
}

func TestCancelAwaitsReschedule(t *testing.T) {
	level.Gate(t, "tests settles")
	onEach(t, func(_ *testing.T, f *fixture) { routinetest.CancelAwaitsReschedule(&f.Fixture) })
}

// A user's trigger may skip the rows of done, or route them to another table. Their keys must go on.
func TestTriggerSkipsDoneRows(t *testing.T) {
	level.Gate(t, "tests settles")
	onEach(t, func(_ *testing.T, f *fixture) {
		f.Exec("CREATE FUNCTION {thing}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
		f.Exec("CREATE TRIGGER skip BEFORE INSERT ON {done} FOR EACH ROW EXECUTE FUNCTION {thing}()")
		key := storetest.Key(0)
		f.Insert(storetest.Message("a", key), storetest.Message("b", key), storetest.Message("c", key))
		lease := f.Claim(1, "me")
		f.Settle(lease, dialect.Settlement{Hold: f.Refs("a", "b", "c")})
		f.Settle(lease, dialect.Settlement{PublishedParked: f.ParkedRefs("a"), Archive: true})
		f.Is("parked", f.Parked(), "[b:retry* c:held]")
		f.Is("discarded", f.Discard(dialect.Filter{Topic: "b", States: []string{dialect.Retry}}, 1), 1)
		f.Is("parked", f.Parked(), "[c:retry*]")
	})
}

package citus_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/citus"
)

// inEachMode runs a test on a new cluster for each way to move a schema.
func inEachMode(t *testing.T, test func(r *rig, mode string)) {
	for _, mode := range []string{"block_writes", "force_logical"} {
		t.Run(mode, func(t *testing.T) { test(newRig(t, citus.Start(t, 2)), mode) })
	}
}

func TestTenantMovesUnderLoad(t *testing.T) {
	inEachMode(t, func(r *rig, mode string) {
		tenants := r.newTenants(3)
		mover := tenants[0]
		first, second := r.launch("shop"), r.launch("shop")
		stop := r.produce(tenants...)
		r.awaitFlow(r.broker.arrived, tenants...)

		r.ok(r.move(mover.schema, mode, func() {
			r.crash(first)
			r.awaitFlow(r.broker.arrived, tenants[1:]...)
		}))
		r.crash(second)
		r.awaitFlow(r.broker.arrived, tenants...)

		r.buildBacklog(mover)
		r.ok(r.move(mover.schema, mode, func() {
			r.broker.down.Store(false)
			r.crash(first)
		}))
		r.awaitFlow(r.broker.arrived, tenants...)
		stop()
		r.awaitAll(r.broker.arrived, tenants...)
	})
}

func TestNodeDiesDuringMove(t *testing.T) {
	inEachMode(t, func(r *rig, mode string) {
		r.recoverSoon()
		tenants := r.newTenants(2)
		mover := tenants[0]
		relay := r.launch("shop")
		stop := r.produce(tenants...)

		for _, victim := range []*citus.Node{r.Workers[0], r.Workers[1], r.Coordinator} {
			r.buildBacklog(mover)
			err := r.move(mover.schema, mode, func() {
				r.broker.down.Store(false)
				victim.Kill(r)
			})
			if err == nil {
				r.Fatal("the move succeeded without one of its nodes")
			}
			victim.Start(r)
			r.awaitFlow(r.broker.arrived, tenants...)
		}

		r.ok(r.move(mover.schema, mode, func() { r.crash(relay) }))
		r.awaitFlow(r.broker.arrived, tenants...)
		stop()
		r.awaitAll(r.broker.arrived, tenants...)
	})
}

func TestConsumerMovesUnderLoad(t *testing.T) {
	inEachMode(t, func(r *rig, mode string) {
		r.recoverSoon()
		tenants := r.newTenants(1)
		r.createSchema("billing")
		box := r.migrate("billing")
		r.exec("CREATE TABLE billing.applied (account text PRIMARY KEY, numbers int[] NOT NULL)")
		r.launch("shop")
		r.launch("consumer") // it lives through all moves
		other := r.launch("consumer")
		stop := r.produce(tenants...)
		r.awaitFlow(r.applied, tenants...)

		source := r.workerOf("billing")
		err := r.move("billing", mode, func() { source.Kill(r) })
		if err == nil {
			r.Fatal("the move succeeded without its source")
		}
		source.Start(r)
		r.awaitFlow(r.applied, tenants...)

		r.ok(r.move("billing", mode, func() { r.crash(other) }))
		r.crash(other) // its source repeats the whole log
		r.awaitFlow(r.applied, tenants...)
		stop()
		r.awaitAll(r.applied, tenants...)
		await.True(r, "the consumer's outbox to be empty", func() bool {
			s, err := box.Stats(r.Context())
			return err == nil && s.Ready+s.Retry+s.Held+s.Dead == 0
		})
		r.awaitAll(r.applied, tenants...)
	})
}

// applied is the consumer's ledger.
func (r *rig) applied(account string) (numbers []int) {
	var list []byte
	await.NoError(r, "the consumer's table", func(ctx context.Context) error {
		const query = `SELECT to_json(coalesce(max(numbers), '{}')) FROM billing.applied WHERE account = $1`
		return r.db.QueryRowContext(ctx, query, account).Scan(&list)
	})
	r.ok(json.Unmarshal(list, &numbers))
	return numbers
}

// buildBacklog takes the broker down, and waits until a tenant has parked messages.
func (r *rig) buildBacklog(t *tenant) {
	r.Helper()
	r.broker.down.Store(true)
	await.True(r, "a backlog", func() bool { return r.number(r.db, "SELECT count(*) FROM "+t.schema+".outbox_parked") >= 6 })
}

// move moves a schema to the other worker. It calls midway when the rows are copied and writes are blocked, just before
// Citus switches to the copy.
func (r *rig) move(schema, mode string, midway func()) error {
	r.Helper()
	target := r.Workers[0]
	if r.workerOf(schema) == target {
		target = r.Workers[1]
	}
	db := r.open(r.Coordinator.DSN) // its sessions have no connections from before a restart
	defer db.Close()
	await.True(r, "the leftovers of earlier moves to go", func() bool {
		_, err := db.ExecContext(r.Context(), "CALL citus_cleanup_orphaned_resources()")
		return err == nil && r.number(db, "SELECT count(*) FROM pg_dist_cleanup") == 0
	})

	barrier, err := db.BeginTx(r.Context(), nil)
	r.ok(err)
	defer barrier.Rollback()
	_, err = barrier.ExecContext(r.Context(), "LOCK pg_dist_placement IN SHARE MODE")
	r.ok(err)
	result := make(chan error, 1)
	stop := r.background(func(ctx context.Context) {
		const statement = "SELECT citus_schema_move($1::text::regnamespace, $2::text, $3::int, $4::text::citus.shard_transfer_mode)"
		_, err := db.ExecContext(ctx, statement, schema, citus.Host, target.Port, mode)
		result <- err
	})
	defer stop()
	await.True(r, "the move to reach its switch", func() bool {
		if len(result) > 0 {
			r.Fatalf("the move ended early: %v", <-result)
		}
		return r.number(db, "SELECT count(*) FROM pg_locks WHERE relation = 'pg_dist_placement'::regclass AND NOT granted") > 0
	})
	if r.number(r.open(target.DSN), `SELECT count(*) FROM pg_dist_shard
		WHERE logicalrelid = $1::text::regclass AND to_regclass($1::text || '_' || shardid) IS NOT NULL`, schema+".outbox") != 1 {
		r.Fatal("the move waits before it has made its copy")
	}

	midway()
	_ = barrier.Rollback() // the coordinator may be dead
	await.True(r, "the move to end", func() bool { return len(result) > 0 })
	if err := <-result; err != nil {
		return err
	}
	if r.workerOf(schema) != target {
		r.Fatal("the schema has not moved")
	}
	return nil
}

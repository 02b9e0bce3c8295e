package citus_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/citus"
)

// The accounts are sharded by row, and the outbox is on the coordinator.
func TestShardedRowsCommitLate(t *testing.T) {
	r := newRig(t, citus.Start(t, 1))
	r.allowLateCommits()
	r.exec("CREATE SCHEMA tenant_all")
	bank := r.furnish("tenant_all")
	r.exec("SELECT create_distributed_table('tenant_all.account', 'name', shard_count => 4)")
	r.exec(`SELECT citus_add_local_table_to_metadata(oid) FROM pg_class
		WHERE relnamespace = 'tenant_all'::regnamespace AND relkind = 'r' AND relname LIKE 'outbox%'`)
	relay := r.launch("shop")
	late, other := bank.accounts[0], bank.accounts[1]
	worker := r.open(r.Workers[0].DSN)
	r.ok(bank.change(t.Context(), r.db, late))

	r.commitLate(worker, func(ctx context.Context, db *sql.DB) error { return bank.change(ctx, db, late) })
	// The coordinator has committed, so the message goes out before readers see the change.
	r.awaitCount(r.broker.arrived, late, 2)
	if n := r.committed(bank, late); n != 1 {
		t.Fatalf("readers see change %d before the second phase, want 1", n)
	}

	// The prepared transaction keeps its row locked, also across a crash. Other keys go on.
	r.Workers[0].Kill(t)
	r.Workers[0].Start(t)
	r.crash(relay)
	db := r.open(r.Coordinator.DSN)
	next := make(chan error, 1)
	r.background(func(ctx context.Context) { next <- bank.change(ctx, db, late) })
	await.True(t, "the key's next producer to wait", func() bool {
		return r.number(worker, "SELECT count(*) FROM pg_locks WHERE locktype = 'transactionid' AND NOT granted") == 1
	})
	r.ok(bank.change(t.Context(), db, other))
	r.awaitCount(r.broker.arrived, other, 1)

	if n := r.number(db, "SELECT recover_prepared_transactions()"); n != 1 {
		t.Fatalf("Citus recovered %d transactions, want 1", n)
	}
	r.ok(<-next)
	if n := r.committed(bank, late); n != 3 {
		t.Fatalf("the account has %d changes, want 3", n)
	}
	r.awaitAll(r.broker.arrived, bank)
}

// allowLateCommits prepares the coordinator for commitLate, and turns off the automatic recovery.
func (r *rig) allowLateCommits() {
	r.Helper()
	r.exec("ALTER SYSTEM SET citus.recover_2pc_interval = -1")
	r.exec("ALTER SYSTEM SET synchronous_standby_names = absent")
	r.exec("ALTER SYSTEM SET synchronous_commit = local")
	r.Coordinator.Kill(r)
	r.Coordinator.Start(r)
	r.db = r.open(r.Coordinator.DSN)
}

// commitLate calls commit, which succeeds, and leaves its transaction prepared on the worker. Between the two phases,
// the coordinator waits for a standby that does not exist, and loses its connection to the worker.
func (r *rig) commitLate(worker *sql.DB, commit func(context.Context, *sql.DB) error) {
	r.Helper()
	db := r.open(r.Coordinator.DSN + "&synchronous_commit=on")
	result := make(chan error, 1)
	r.background(func(ctx context.Context) { result <- commit(ctx, db) })
	pid := r.number(r.db, "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	r.number(worker, "SELECT count(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity WHERE query LIKE 'PREPARE TRANSACTION%'")
	r.exec("SELECT pg_cancel_backend($1::int)", pid)
	r.ok(<-result)
	if n := r.number(worker, "SELECT count(*) FROM pg_prepared_xacts"); n != 1 {
		r.Fatalf("the worker has %d prepared transactions, want 1", n)
	}
}

//go:build unix

package citus_test

import (
	"log/slog"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/pgbouncer"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// pooled returns a DSN through PgBouncer in transaction mode.
func pooled(t *testing.T, dsn string) string {
	t.Helper()
	return dsns.With(pgbouncer.Start(t, dsn), "default_query_exec_mode", "exec")
}

func TestStoreBehindPooler(t *testing.T) {
	dsn := citus.DSN(t)
	f := onCoordinator(t, pooled(t, dsn))
	f.Exec(distributeSQL)
	pgtest.Everything(f)
}

// The shop shares the pooler's two sessions with the producers, so it must leave no setting on them.
func TestShopBehindPooler(t *testing.T) {
	r := newRig(t, citus.Start(t, 2))
	tenants := r.newTenants(4)
	r.db = r.open(pooled(t, r.Coordinator.DSN))
	cfg := shop.Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	s, _ := r.runShop(cfg, allTenants(r.db, r.url, relay.Config{}))
	r.awaitServed(s, len(tenants))
	stop := r.produce(tenants...)
	r.awaitFlow(r.broker.arrived, tenants...)
	stop()
	r.awaitAll(r.broker.arrived, tenants...)

	for range 2 { // each transaction takes another session
		tx, err := r.db.BeginTx(t.Context(), nil)
		r.ok(err)
		var left string
		r.ok(tx.QueryRowContext(t.Context(), `SELECT coalesce(string_agg(name, ' '), '') FROM pg_settings
			WHERE source = 'session' AND setting <> reset_val AND name <> 'application_name'`).Scan(&left))
		if left != "" {
			t.Errorf("a pooled session keeps %s", left)
		}
	}
}

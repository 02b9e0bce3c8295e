package citus_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

func TestOthersGoOnWithoutWorker(t *testing.T) {
	t.Run("killed", func(t *testing.T) { loseWorker(t, (*citus.Node).Kill, (*citus.Node).Start) })
	t.Run("frozen", func(t *testing.T) { loseWorker(t, (*citus.Node).Freeze, (*citus.Node).Thaw) })
}

func loseWorker(t *testing.T, fail, restore func(*citus.Node, testing.TB)) {
	r := newRig(t, citus.Start(t, 2))
	r.recoverSoon()
	r.exec("ALTER SYSTEM SET citus.node_connection_timeout = '1h'") // this timer must not be what frees the shop
	r.exec("SELECT pg_reload_conf()")
	tenants := r.newTenants(8)
	on := make(map[*citus.Node][]*tenant)
	for _, t := range tenants {
		worker := r.workerOf(t.schema)
		on[worker] = append(on[worker], t)
	}
	victim := r.Workers[0]
	lost, busy, idle := on[victim], on[r.Workers[1]][:2], on[r.Workers[1]][2:]

	// The lost tenants are enough to take all connections and all slots. The relays' calls do not time out.
	start := func() (*shop.Shop, func()) {
		db := r.open(r.Coordinator.DSN)
		db.SetMaxOpenConns(5)
		cfg := shop.Config{Active: 4, Stats: true, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
		return r.runShop(cfg, allTenants(db, r.url, relay.Config{Owner: "shop", Lease: time.Hour, Grace: time.Second}))
	}
	othersGoOn := func(s *shop.Shop) {
		stop := r.produce(busy...)
		r.awaitFlow(r.broker.arrived, busy...)
		for _, t := range idle {
			r.ok(t.change(r.Context(), r.db, t.accounts[0]))
		}
		r.awaitAll(r.broker.arrived, idle...)
		r.awaitBlame(s, victim, len(lost))
		r.awaitFlow(r.broker.arrived, busy...)
		stop()
	}

	s, stopShop := start()
	stopLoad := r.produce(lost...)
	r.awaitServed(s, len(tenants))
	r.awaitFlow(r.broker.arrived, lost...)
	fail(victim, t)
	othersGoOn(s)
	time.Sleep(15 * time.Second) // the shop tries the worker again
	othersGoOn(s)
	restore(victim, t)
	r.awaitFlow(r.broker.arrived, lost...)

	t.Log("a shop starts during the second outage")
	fail(victim, t)
	r.awaitBlame(s, victim, len(lost))
	stopShop()
	s, _ = start()
	othersGoOn(s)
	restore(victim, t)
	r.awaitFlow(r.broker.arrived, lost...)
	stopLoad()
	r.awaitAll(r.broker.arrived, tenants...)
}

// awaitBlame waits until n outboxes name a worker as their fault, and the shop serves the rest.
func (r *rig) awaitBlame(s *shop.Shop, worker *citus.Node, n int) {
	r.Helper()
	fault := fmt.Sprintf("worker %s:%d does not answer", citus.Host, worker.Port)
	await.NoError(r, "the shop to name the worker", func(context.Context) error {
		named := 0
		for _, status := range s.Status() {
			if status.Err == nil {
				continue
			}
			if !strings.Contains(status.Err.Error(), fault) {
				return fmt.Errorf("%s: %w", status.Name, status.Err)
			}
			named++
		}
		if named != n {
			return fmt.Errorf("%d outboxes name it, want %d", named, n)
		}
		return nil
	})
}

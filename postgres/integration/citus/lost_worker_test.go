package citus_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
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
	tries := &tryCounter{worker: victim}
	start := func() (*shop.Shop, func()) {
		db := r.openWith("", func(c *pgx.ConnConfig) { c.Tracer = tries })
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
	before := tries.Load()
	await.True(t, "the shop to try the worker again", func() bool { return tries.Load() > before })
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

// A tryCounter counts a pool's attempts to reach a worker. They are the only queries that take its port.
type tryCounter struct {
	atomic.Int64
	worker *citus.Node
}

func (c *tryCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	if slices.Contains(query.Args, any(strconv.Itoa(c.worker.Port))) {
		c.Add(1)
	}
	return ctx
}

func (*tryCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// Citus gives some of its connection errors no SQLSTATE of class 08. A caller must still know that it may retry.
func TestLostWorkerIsNoLastingError(t *testing.T) {
	r := newRig(t, citus.Start(t, 1))
	box := r.newTenants(1)[0].box
	message := outbox.Message{Topic: "t", Type: "t"}
	next := map[string]func(*sql.Tx) error{
		"enqueue": func(tx *sql.Tx) error {
			_, err := box.Enqueue(t.Context(), tx, message)
			return err
		},
		"copy": func(tx *sql.Tx) error {
			_, err := tx.ExecContext(t.Context(), "INSERT INTO tenant_0.account SELECT generate_series(1, 100000)::text")
			return err
		},
		"commit": (*sql.Tx).Commit,
	}
	open := make(map[string]*sql.Tx)
	for name := range next {
		tx, err := r.db.BeginTx(t.Context(), nil)
		r.ok(err)
		_, err = box.Enqueue(t.Context(), tx, message)
		r.ok(err)
		open[name] = tx
	}
	r.Workers[0].Kill(t)
	errs := map[string]error{"a new session": enqueue(t.Context(), r.open(r.Coordinator.DSN), box, "t")}
	for name, call := range next {
		errs[name] = call(open[name])
	}
	for name, err := range errs {
		t.Logf("%s: %v", name, err)
		if class := box.Dialect().Classify(err); class != dialect.Transient && class != dialect.OutcomeUnknown {
			t.Errorf("%s: %v has the class %v, want one that allows a retry", name, err, class)
		}
	}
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

package integration_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
)

const (
	importSize   = 20_000
	quietTenants = 200
	quietOrders  = 1000 // one every 20 ms
	orderTakes   = 20 * time.Millisecond
)

// BenchmarkNoisyTenants measures how long quiet tenants wait beside imports, and how long those take, with and without Config.Tenant.
func BenchmarkNoisyTenants(b *testing.B) {
	server := optin.Servers(b, "postgres")[0]
	for _, imports := range []int{1, 3} {
		b.Run(fmt.Sprint("imports=", imports), func(b *testing.B) {
			for b.Loop() {
				plain := besideImports(b, server.DSN, imports, "")
				fair := besideImports(b, server.DSN, imports, "header:tenant")
				plain.report(b, "plain")
				fair.report(b, "fair")
				b.ReportMetric(float64(fair.took)/float64(plain.took), "import-ratio")
			}
		})
	}
}

type tenantRun struct {
	waits []time.Duration
	took  time.Duration
}

func (r tenantRun) report(b *testing.B, name string) {
	b.Helper()
	slices.Sort(r.waits)
	b.ReportMetric(r.waits[len(r.waits)/2].Seconds(), name+"-median-s")
	b.ReportMetric(r.waits[len(r.waits)*99/100].Seconds(), name+"-p99-s")
	b.ReportMetric(r.took.Seconds(), name+"-import-s")
}

// besideImports runs a consumer with default settings. An order's payload is when it was placed, or zero if it is imported.
func besideImports(b *testing.B, dsn string, imports int, tenant string) (run tenantRun) {
	b.Helper()
	f := unmigrated(b, dsn)
	f.DB.SetMaxOpenConns(24)
	f.DB.SetMaxIdleConns(24)
	c, err := consumer.Open(b.Context(), f.DB, postgres.New(), consumer.Config{
		Name: "shop", Outbox: &outbox.Config{Schema: f.Tables.Schema}, Relay: relay.Config{Tenant: tenant}, Logger: slog.New(slog.DiscardHandler),
	})
	f.OK(err)
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var mu sync.Mutex
	left := imports*importSize + quietOrders
	placed := outbox.Event[time.Time]{Topic: "orders", Type: "order.placed"}
	consumer.Handle(c, placed, func(_ context.Context, _ *sql.Tx, at time.Time) error {
		waited := time.Since(at)
		time.Sleep(orderTakes)
		mu.Lock()
		defer mu.Unlock()
		if !at.IsZero() {
			run.waits = append(run.waits, waited)
		}
		left--
		if left == 0 {
			stop()
		}
		return nil
	})
	order := func(tenant string, n int, at time.Time) outbox.Message {
		m, err := placed.Message(fmt.Sprint(tenant, "/", n), at)
		f.OK(err)
		m.Headers = map[string]string{"tenant": tenant}
		return m
	}
	enqueue := func(messages ...outbox.Message) {
		f.OK(c.Outbox().InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := c.Outbox().Enqueue(ctx, tx, messages...)
			return err
		}))
	}
	bulk := make([]outbox.Message, imports*importSize)
	for i := range bulk {
		bulk[i] = order(fmt.Sprint("big", i%imports), i, time.Time{})
	}
	enqueue(bulk...)

	began := time.Now()
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	for i := range quietOrders {
		time.Sleep(time.Until(began.Add(time.Duration(i) * 20 * time.Millisecond)))
		enqueue(order(fmt.Sprint("small", i%quietTenants), i, time.Now()))
	}
	f.OK(<-ended)
	run.took = time.Since(began)
	return run
}

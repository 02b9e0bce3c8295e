// Command handlers is the billing service of docs/consume/handlers.md. It takes orders from NATS, and
// works on PostgreSQL with a pool of pgx. It serves /readyz on port 8080, or at the address in HTTP.
//
//	DSN='postgres://localhost/billing?pool_max_conns=20' NATS=nats://localhost:4222 go run ./examples/handlers
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/telemetry"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	pool, err := pgxpool.New(ctx, os.Getenv("DSN")) // with pool_max_conns=20
	if err != nil {
		return err
	}
	defer pool.Close()
	db := stdlib.OpenDBFromPool(pool)

	source, err := nats.NewSource(os.Getenv("NATS"), nats.SourceConfig{Stream: "ORDERS"})
	if err != nil {
		return err
	}
	billing, err := consumer.Open(ctx, db, postgres.New(), consumer.Config{
		Name: "billing", Source: source, Relay: relay.Config{WaitForDatabase: true},
	})
	if err != nil {
		return err
	}
	box, err := outbox.New(db, postgres.New(), outbox.Config{}) // for outgoing messages
	if err != nil {
		return err
	}
	if _, err := box.Migrate(ctx); err != nil {
		return err
	}
	if _, err := pool.Exec(ctx, tables); err != nil {
		return err
	}

	publisher, err := nats.Connect(os.Getenv("NATS"), nats.Config{})
	if err != nil {
		return err
	}
	defer publisher.Close() //nolint:errcheck // the relay has stopped by then
	sender, err := relay.New(box, publisher, relay.Config{Observer: relay.NewLog(box, relay.LogConfig{})})
	if err != nil {
		return err
	}

	handleOrders(billing, box)
	handleRewards(billing)
	handlePayments(billing, box)
	handleReminders(billing)
	handleUsage(billing)
	announceUsage(billing, box)
	billing.Ignore("order.viewed", "order.packed")

	unwatch, err := telemetry.WatchConsumer(billing, telemetry.Config{})
	if err != nil {
		return err
	}
	defer unwatch() //nolint:errcheck // the process ends next

	probes, err := serveProbes(ctx, readyz(billing, sender))
	if err != nil {
		return err
	}
	defer probes.Close() //nolint:errcheck // the process ends next

	sent := make(chan error, 1)
	go func() {
		defer stop()
		sent <- sender.Run(ctx)
	}()
	err = billing.Run(ctx)
	stop()
	return errors.Join(err, <-sent)
}

const tables = `
CREATE TABLE IF NOT EXISTS invoices (id bigint PRIMARY KEY, cents bigint NOT NULL, paid boolean NOT NULL DEFAULT false);
CREATE TABLE IF NOT EXISTS rewards (id bigint PRIMARY KEY, points bigint NOT NULL);
CREATE TABLE IF NOT EXISTS usage (account bigint NOT NULL, units bigint NOT NULL)`

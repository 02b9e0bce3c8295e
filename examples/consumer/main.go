// Command consumer receives orders by webhook and adds each to a balance, once.
//
// Set DSN to its PostgreSQL database. Give it and the producer's relay the same
// OUTBOX_WEBHOOK_SECRETS, then start the relay:
//
//	outbox relay --publish 'http://127.0.0.1:8081/orders#allow=127.0.0.1'
package main

import (
	"context"
	"database/sql"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/publish/webhook"
)

type order struct{ Cents int64 }

var orderPlaced = outbox.Event[order]{Type: "order.placed"}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// Open limits the pool to 20 connections. With sql.Open, call db.SetMaxOpenConns.
	db, err := postgres.Open(os.Getenv("DSN"))
	check(err)
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS balance AS SELECT 0::bigint AS cents")
	check(err)

	source, err := webhook.NewSource(webhook.SourceConfig{Secrets: strings.Fields(os.Getenv("OUTBOX_WEBHOOK_SECRETS"))})
	check(err)
	billing, err := consumer.Open(ctx, db, postgres.New(), consumer.Config{Name: "billing", Source: source})
	check(err)
	consumer.Handle(billing, orderPlaced, func(ctx context.Context, tx *sql.Tx, o order) error {
		_, err := tx.ExecContext(ctx, "UPDATE balance SET cents = cents + $1", o.Cents)
		return err
	})

	server := http.Server{Addr: "127.0.0.1:8081", Handler: source, ReadTimeout: time.Minute}
	go func() { check(server.ListenAndServe()) }()
	check(billing.Run(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

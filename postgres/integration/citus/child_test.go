package citus_test

import (
	"context"
	"database/sql"
	"log"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// The functions of this file run in child processes. Their arguments are a DSN and a broker's URL.

// hasty shortens the waits after a fault.
var hasty = relay.Config{
	Lease: 3 * time.Second, WaitForDatabase: true, MaxAttempts: 1000,
	RetryMin: 100 * time.Millisecond, RetryMax: time.Second, BreakerMax: time.Second,
}

func serveShop(args []string) error {
	db, err := postgres.Open(args[0])
	if err != nil {
		return err
	}
	s, err := shop.New(shop.Config{}, allTenants(db, brokerURL(args[1]), hasty))
	if err != nil {
		return err
	}
	go func() { log.Fatal(s.Run(context.Background())) }()
	return nil
}

// serveConsumer appends the number of each entry to its account's row in billing.applied.
func serveConsumer(args []string) error {
	db, err := postgres.Open(args[0])
	if err != nil {
		return err
	}
	box, err := outbox.New(db, postgres.New(), outbox.Config{Schema: "billing"})
	if err != nil {
		return err
	}
	c, err := consumer.New(box, consumer.Config{Name: "billing", Source: brokerURL(args[1]), Relay: hasty})
	if err != nil {
		return err
	}
	consumer.Handle(c, outbox.Event[entry]{Type: "changed"}, func(ctx context.Context, tx *sql.Tx, e entry) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO billing.applied AS a VALUES ($1, $2)
			ON CONFLICT (account) DO UPDATE SET numbers = a.numbers || excluded.numbers`, e.Account, []int{e.N})
		return err
	})
	go func() { log.Fatal(c.Run(context.Background())) }()
	return nil
}

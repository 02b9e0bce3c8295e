package main

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/sqlite"
)

// newWarehouse returns the subscriber that must notice nothing of the rebuild.
func newWarehouse(ctx context.Context, db *sql.DB, orders *outbox.Outbox, revisions bool) *consumer.Consumer {
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS parcels (id text PRIMARY KEY, cents bigint)")
	check(err)
	warehouse, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{Name: "warehouse", Source: subscribe(orders), Revisions: revisions})
	check(err)

	consumer.Handle(warehouse, OrderPlaced, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return execute(ctx, tx, "INSERT INTO parcels (id, cents) VALUES ($1, $2)", o.ID, o.Cents)
	})
	consumer.Handle(warehouse, OrderChanged, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return execute(ctx, tx, "UPDATE parcels SET cents = $2 WHERE id = $1", o.ID, o.Cents)
	})
	consumer.Handle(warehouse, OrderDeleted, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return execute(ctx, tx, "DELETE FROM parcels WHERE id = $1", o.ID)
	})
	warehouse.Ignore("order.snapshot")
	return warehouse
}

// newBilling returns the old billing. It has always ignored changes, so some of its invoices are wrong.
func newBilling(ctx context.Context, db *sql.DB, orders *outbox.Outbox, revisions bool, mail mailer) *consumer.Consumer {
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS invoices (id text PRIMARY KEY, cents bigint)")
	check(err)
	billing, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{Name: "billing", Source: subscribe(orders), Revisions: revisions})
	check(err)

	consumer.Handle(billing, OrderPlaced, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return execute(ctx, tx, "INSERT INTO invoices (id, cents) VALUES ($1, $2)", o.ID, o.Cents)
	})
	consumer.Handle(billing, OrderDeleted, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return execute(ctx, tx, "DELETE FROM invoices WHERE id = $1", o.ID)
	})
	billing.Ignore("order.changed", "order.snapshot")
	sendMails(billing, mail)
	return billing
}

func subscribe(orders *outbox.Outbox) receive.Source {
	source, err := subscription.NewSource(orders, subscription.SourceConfig{Topics: []string{"orders"}})
	check(err)
	return source
}

func execute(ctx context.Context, tx *sql.Tx, statement string, args ...any) error {
	_, err := tx.ExecContext(ctx, statement, args...)
	return err
}

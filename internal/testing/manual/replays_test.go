package manual_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
)

func writeInvoice(ctx context.Context, tx *sql.Tx, o Order) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO invoices (id, cents) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET cents = $2", o.ID, o.Cents)
	return err
}

func addPayment(ctx context.Context, tx *sql.Tx, o Order) error {
	if consumer.Message(ctx).Headers["replayof"] != "" {
		return nil // the original was counted
	}
	_, err := tx.ExecContext(ctx, "UPDATE invoices SET paid = paid + $1 WHERE id = $2", o.Cents, o.ID)
	return err
}

// Order is the payload that the page's handlers get.
type Order struct{ ID, Cents int64 }

func TestHandlersBearASecondRun(t *testing.T) {
	ctx, box := t.Context(), outboxtest.New(t, outbox.Config{})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := box.DB().ExecContext(ctx, "CREATE TABLE invoices (id bigint PRIMARY KEY, cents bigint, paid bigint DEFAULT 0)")
	check(err)
	placed, amended, paid := outbox.Event[Order]{Topic: "orders", Type: "placed"}, outbox.Event[Order]{Topic: "orders", Type: "amended"}, outbox.Event[Order]{Topic: "orders", Type: "paid"}
	release := func(factor int64) *consumer.Consumer {
		billing := outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing"})
		consumer.Handle(billing, placed, writeInvoice)
		consumer.Handle(billing, paid, addPayment)
		consumer.Handle(billing, amended, func(ctx context.Context, tx *sql.Tx, o Order) error {
			_, err := tx.ExecContext(ctx, "UPDATE invoices SET cents = $1 WHERE id = $2", o.Cents*factor, o.ID)
			return err
		})
		return billing
	}
	message := func(e outbox.Event[Order], cents int64) outbox.Message {
		m, err := e.Message("order-1", Order{1, cents})
		check(err)
		return m
	}
	check(outboxtest.Deliver(ctx, release(100), message(placed, 5), message(amended, 7), message(paid, 3)))
	fixed := release(1)
	_, err = fixed.Outbox().ReplayWith(ctx, outbox.Filter{All: true}, outbox.ReplayOptions{NewIDs: true})
	check(err)
	check(outboxtest.Deliver(ctx, fixed, message(paid, 4)))
	var cents, sum int
	check(box.DB().QueryRowContext(ctx, "SELECT cents, paid FROM invoices").Scan(&cents, &sum))
	if cents != 7 || sum != 7 {
		t.Errorf("the invoice has %d cents, and %d are paid; want 7 and 7", cents, sum)
	}
}

package main

import (
	"context"
	"database/sql"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/examples/producer/orderpb"
)

const schema = "CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, cents BIGINT, paid BOOLEAN, reminder TEXT)"

type Order struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
}

var OrderPlaced = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}

func place(ctx context.Context, box *outbox.Outbox, order Order) error {
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO orders (id, cents) VALUES ($1, $2)", order.ID, order.Cents)
		if err != nil {
			return err
		}
		_, err = OrderPlaced.Enqueue(ctx, box, tx, order.ID, order) // order.ID is the key
		return err
	})
}

var OrderPaid = outbox.Event[*orderpb.Payment]{
	Topic: "orders", Type: "order.paid", Codec: Protobuf[*orderpb.Payment]{},
}

func pay(ctx context.Context, box *outbox.Outbox, order Order) error {
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE orders SET paid = TRUE WHERE id = $1", order.ID)
		if err != nil {
			return err
		}
		_, err = OrderPaid.Enqueue(ctx, box, tx, order.ID, &orderpb.Payment{OrderId: order.ID, Cents: order.Cents})
		if err != nil {
			return err
		}
		return cancelReminder(ctx, box, tx, order)
	})
}

var PaymentDue = outbox.Event[Order]{Topic: "reminders", Type: "payment.due"}

func remind(ctx context.Context, box *outbox.Outbox, tx *sql.Tx, order Order) error {
	m, err := PaymentDue.Message(order.ID, order)
	if err != nil {
		return err
	}
	m.Delay = 24 * time.Hour
	ids, err := box.Enqueue(ctx, tx, m)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, "UPDATE orders SET reminder = $1 WHERE id = $2", ids[0], order.ID)
	return err
}

func cancelReminder(ctx context.Context, box *outbox.Outbox, tx *sql.Tx, order Order) error {
	var reminder uuid.NullUUID
	err := tx.QueryRowContext(ctx, "SELECT reminder FROM orders WHERE id = $1", order.ID).Scan(&reminder)
	if err != nil || !reminder.Valid {
		return err
	}
	inTime, err := box.Cancel(ctx, tx, reminder.UUID)
	if err != nil {
		return err
	}
	if !inTime {
		slog.InfoContext(ctx, "too late to cancel the reminder", "id", reminder.UUID)
	}
	return nil
}

var CourierNear = outbox.Event[Order]{Topic: "notices", Type: "courier.near"}

// announceCourier enqueues a notice that is useless if it comes late.
func announceCourier(ctx context.Context, box *outbox.Outbox, tx *sql.Tx, order Order) error {
	m, err := CourierNear.Message(order.ID, order)
	if err != nil {
		return err
	}
	m.Deadline = time.Now().Add(10 * time.Minute)
	m.Headers = map[string]string{"tenant": "acme"}
	_, err = box.Enqueue(ctx, tx, m)
	return err
}

package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"
)

// The payloads.
type (
	Order struct{ ID, Cents int64 }
	Usage struct{ Account, Units int64 }
)

// The events that the service handles and sends.
var (
	OrderPlaced    = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}
	OrderPaid      = outbox.Event[Order]{Topic: "orders", Type: "order.paid"}
	ReminderDue    = outbox.Event[Order]{Topic: "orders", Type: "reminder.due"}
	UsageMeasured  = outbox.Event[Usage]{Topic: "orders", Type: "usage.measured"}
	InvoiceCreated = outbox.Event[Order]{Topic: "invoices", Type: "invoice.created"}
	InvoiceSettled = outbox.Event[Order]{Topic: "invoices", Type: "invoice.settled"}
	UsageBilled    = outbox.Event[Usage]{Topic: "invoices", Type: "usage.billed"}
)

func handleOrders(billing *consumer.Consumer, box *outbox.Outbox) {
	consumer.Handle(billing, OrderPlaced, func(ctx context.Context, tx *sql.Tx, o Order) error {
		if o.Cents <= 0 {
			return consumer.Permanent(errors.New("the order has no amount"))
		}
		if _, err := tx.ExecContext(ctx, "INSERT INTO invoices (id, cents) VALUES ($1, $2)", o.ID, o.Cents); err != nil {
			return err
		}
		cause := consumer.Message(ctx)
		id := cause.FollowUpID("billing", "invoice") // the same if the handler runs again after a restore
		_, err := InvoiceCreated.EnqueueWithID(ctx, box, tx, id, cause.Key, o)
		return err
	})
}

func handleRewards(billing *consumer.Consumer) {
	consumer.Handle(billing, OrderPlaced, func(ctx context.Context, tx *sql.Tx, o Order) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO rewards (id, points) VALUES ($1, $2)", o.ID, o.Cents/100)
		return err
	})
}

func handlePayments(billing *consumer.Consumer, box *outbox.Outbox) {
	consumer.HandleWith(billing, postgres.Begin, OrderPaid, func(ctx context.Context, tx pgx.Tx, o Order) error {
		if _, err := tx.Exec(ctx, "UPDATE invoices SET paid = true WHERE id = $1", o.ID); err != nil {
			return err
		}
		cause := consumer.Message(ctx)
		_, err := InvoiceSettled.EnqueueWithID(ctx, box, postgres.Tx(tx), cause.FollowUpID("billing", "settled"), cause.Key, o)
		return err
	})
}

func handleReminders(billing *consumer.Consumer) {
	consumer.HandleWithoutTx(billing, ReminderDue, func(ctx context.Context, o Order) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprint("https://mailer.example/reminders/", o.ID), nil)
		if err != nil {
			return err
		}
		request.Header.Set("Idempotency-Key", consumer.Message(ctx).ID.String())
		answer, err := http.DefaultClient.Do(request)
		if err != nil && ctx.Err() != nil {
			return err // a timeout must use an attempt, or a slow call repeats for ever
		}
		if err != nil {
			return consumer.Unavailable(err)
		}
		if err := answer.Body.Close(); err != nil || answer.StatusCode < 300 {
			return err
		}
		err = fmt.Errorf("the mailer answered %s", answer.Status)
		switch answer.StatusCode {
		case http.StatusTooManyRequests:
			return consumer.RetryLater(err, time.Minute)
		case http.StatusServiceUnavailable:
			return consumer.Unavailable(err)
		}
		return err
	})
	billing.Configure(ReminderDue.Type, consumer.Settings{Timeout: 30 * time.Second, MaxAttempts: 5, Concurrency: 4})
}

func handleUsage(billing *consumer.Consumer) {
	consumer.HandleBatchWith(billing, postgres.Begin, UsageMeasured, func(ctx context.Context, tx pgx.Tx, all []Usage) error {
		var batch pgx.Batch
		for _, u := range all {
			batch.Queue("INSERT INTO usage (account, units) VALUES ($1, $2)", u.Account, u.Units)
		}
		return tx.SendBatch(ctx, &batch).Close()
	})
	billing.Configure(UsageMeasured.Type, consumer.Settings{BatchSize: 200, BatchWait: 100 * time.Millisecond})
}

func announceUsage(billing *consumer.Consumer, box *outbox.Outbox) {
	consumer.HandleBatchWith(billing, postgres.Begin, UsageMeasured, func(ctx context.Context, tx pgx.Tx, all []Usage) error {
		var followUps []outbox.Message
		for i, cause := range consumer.Messages(ctx) {
			m, err := UsageBilled.Message(cause.Key, all[i])
			if err != nil {
				return err
			}
			m.ID = cause.FollowUpID("billing", "usage")
			followUps = append(followUps, m)
		}
		_, err := box.Enqueue(ctx, postgres.Tx(tx), followUps...)
		return err
	})
}

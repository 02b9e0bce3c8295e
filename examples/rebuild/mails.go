package main

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
)

var mailDue = outbox.Event[Order]{Topic: "jobs", Type: "mail.due"}

// A mailer sends an order's invoice. It sends only one mail for each id.
type mailer func(ctx context.Context, id string, o Order) error

// sendMails makes a consumer send a mail for each new order. The old and the new billing give it the same id.
func sendMails(c *consumer.Consumer, mail mailer) {
	consumer.Handle(c, OrderPlaced, func(ctx context.Context, tx *sql.Tx, o Order) error {
		id := consumer.Message(ctx).FollowUpID("billing", "mail") // "billing" in billing2 too
		_, err := mailDue.EnqueueWithID(ctx, c.Outbox(), tx, id, "mail/"+o.ID, o)
		return err
	})
	// Prefer HandleWithoutTx, unless the consumer has revisions.
	consumer.Handle(c, mailDue, func(ctx context.Context, _ *sql.Tx, o Order) error {
		return mail(ctx, consumer.Message(ctx).ID.String(), o)
	})
}

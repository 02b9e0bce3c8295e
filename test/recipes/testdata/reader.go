package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"os"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/publish/amqp1"
)

// readQueue reads AMQP 1.0 with the broker's own client, and drops duplicates with the inbox.
func readQueue(ctx context.Context, db *sql.DB) error {
	box, err := outbox.New(db, postgres.New(), outbox.Config{Prefix: "billing"})
	check(err)
	_, err = box.Migrate(ctx)
	check(err)
	in, err := inbox.New(postgres.New(), inbox.Config{Prefix: "billing"})
	check(err)
	conn, err := amqp.Dial(ctx, os.Getenv("READER_URL"), nil)
	check(err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	check(err)
	queue, err := session.NewReceiver(ctx, os.Getenv("READER_QUEUE"), nil)
	check(err)
	for {
		delivery, err := queue.Receive(ctx, nil)
		if err != nil {
			return err
		}
		m, err := amqp1.Decode(delivery)
		check(err)
		var order Order
		check(json.Unmarshal(m.Payload, &order))
		_, err = in.Handle(ctx, db, "billing", m.ID.String(), func(ctx context.Context, tx *sql.Tx) error { return createInvoice(ctx, tx, order) })
		if err == nil {
			err = queue.AcceptMessage(ctx, delivery)
		}
		if err != nil {
			return err
		}
	}
}

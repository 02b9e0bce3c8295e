package endtoend

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

var entryBooked = outbox.Event[entry]{Topic: "ledger", Type: "booked"}

// startLedger starts the service that gets the consumers' follow-ups.
func (r *rewind) startLedger() {
	box := outboxtest.New(r.t, outbox.Config{})
	_, err := box.DB().ExecContext(r.t.Context(), "CREATE TABLE entries (pos INTEGER PRIMARY KEY, account integer, nth integer)")
	r.must(err)
	r.ledger = outboxtest.NewConsumer(r.t, box, consumer.Config{Name: "ledger"})
	consumer.HandleBatch(r.ledger, entryBooked, book)
	r.background(r.ledger.Run)
}

// startAnnouncer starts a relay from db to the ledger. It returns a handler that enqueues a named follow-up for each entry.
func (r *rewind) startAnnouncer(db *sql.DB) func(context.Context, *sql.Tx, []entry) error {
	box, err := outbox.New(db, r.engine.dialect(), outbox.Config{})
	r.must(err)
	_, err = box.Migrate(r.t.Context())
	r.must(err)
	sender, err := relay.New(box, r.ledger.Receiver(), relay.Config{})
	r.must(err)
	r.background(sender.Run)
	return func(ctx context.Context, tx *sql.Tx, entries []entry) error {
		for i, cause := range consumer.Messages(ctx) {
			id := cause.FollowUpID("bank", "booked")
			if _, err := entryBooked.EnqueueWithID(ctx, box, tx, id, cause.Key, entries[i]); err != nil {
				return err
			}
		}
		return nil
	}
}

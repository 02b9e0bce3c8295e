package embedding

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

// more does additional work in a library's transaction. An error rolls the transaction back.
type more func(outbox.Tx) error

// awkward is a message that breaks any library that formats arguments into the statement's text.
var awkward = outbox.Message{Topic: "bytes", Key: `it's ? $1 \`, Type: "t", ContentType: "application/octet-stream", Payload: []byte("\x00\xff?'\\")}

// verify places an order twice: once rolled back and once committed. In the same transaction it
// calls every other method that accepts a transaction.
func verify(t *testing.T, box *outbox.Outbox, place func(context.Context, more) error) {
	ctx := t.Context()
	in, err := inbox.New(box.Dialect(), inbox.Config{Schema: box.Tables().Schema})
	check(t, err)
	revised, err := outbox.New(box.DB(), box.Dialect(), outbox.Config{Schema: box.Tables().Schema, Revisions: true})
	check(t, err)
	for want, outcome := range []error{errors.New("roll back"), nil} {
		err := place(ctx, func(tx outbox.Tx) error {
			if _, err := revised.Enqueue(ctx, tx, awkward); err != nil {
				return err
			}
			if last, err := revised.LastRevision(ctx, tx, awkward.Key); err != nil || last != 1 {
				t.Errorf("LastRevision = %d, %v, want 1", last, err)
			}
			if err := in.Skip(ctx, tx, "billing", awkward.Key, 1); err != nil {
				return err
			}
			for _, first := range []bool{true, false} {
				if fresh, err := in.Record(ctx, tx, "billing", awkward.Key); err != nil || fresh != first {
					t.Errorf("Record = %t, %v, want %t", fresh, err, first)
				}
				if fresh, err := in.RecordNext(ctx, tx, "billing", awkward.Key, 2); err != nil || fresh != first {
					t.Errorf("RecordNext = %t, %v, want %t", fresh, err, first)
				}
			}
			return outcome
		})
		if !errors.Is(err, outcome) {
			t.Fatalf("got %v, want %v", err, outcome)
		}
		var orders int
		check(t, box.DB().QueryRow(`SELECT count(*) FROM orders`).Scan(&orders))
		messages := drain(t, box)
		if orders != want || len(messages) != 2*want {
			t.Fatalf("got %d orders and %d messages, want %d and %d", orders, len(messages), want, 2*want)
		}
		for _, m := range messages {
			if m.Topic != "orders" && (m.Key != awkward.Key || !bytes.Equal(m.Payload, awkward.Payload)) {
				t.Errorf("got key %q and payload %q, want %q and %q", m.Key, m.Payload, awkward.Key, awkward.Payload)
			}
		}
	}
}

// verifyHandler gives a handler one message three times. The first try fails, since box refuses its follow-up
// event, and the third is a duplicate.
func verifyHandler(t *testing.T, box *outbox.Outbox, add func(*consumer.Consumer)) {
	c := outboxtest.NewConsumer(t, box, consumer.Config{Name: "shop"})
	add(c)
	request, err := Requested.Message("2", Order{ID: 2})
	check(t, err)
	request.ID = [16]byte{1}
	for try, rename := range []string{"outbox RENAME TO away", "away RENAME TO outbox", ""} {
		if rename != "" {
			_, err := box.DB().Exec("ALTER TABLE " + rename)
			check(t, err)
		}
		err := c.Publish(t.Context(), []relay.Message{{Message: request}})[0]
		var orders int
		check(t, box.DB().QueryRow(`SELECT count(*) FROM orders`).Scan(&orders))
		if want := min(try+1, 2); (err != nil) != (try == 0) || orders != want {
			t.Fatalf("try %d: got %d orders and the error %v, want %d", try+1, orders, err, want)
		}
	}
	followUps := outboxtest.Published(t, box)
	if len(followUps) != 1 {
		t.Fatalf("got %d follow-up events, want 1", len(followUps))
	}
}

func drain(t *testing.T, box *outbox.Outbox) []relay.Message {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var broker outboxtest.Publisher
	check(t, outboxtest.Drain(ctx, box, &broker))
	return broker.Messages()
}

// finish commits tx, or rolls it back after an error.
func finish(tx outbox.Tx, errs ...error) error {
	if err := errors.Join(errs...); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

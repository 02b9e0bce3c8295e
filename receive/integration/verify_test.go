package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// TestVerify has each engine once as the producer's, and once as the consumer's.
func TestVerify(t *testing.T) {
	for _, pair := range [][2]string{{"sqlite", "postgres"}, {"postgres", "mysql"}, {"mysql", "sqlite"}} {
		t.Run(pair[0]+"-"+pair[1], func(t *testing.T) {
			t.Parallel()
			ctx, orders, billing := t.Context(), newBox(t, pair[0]), newBox(t, pair[1])
			c, err := consumer.New(billing, consumer.Config{Name: "billing", Logger: slog.New(slog.DiscardHandler)})
			must(t, err)
			c.Ignore("noise")
			consumer.HandleBatch(c, outbox.Event[int]{Type: "placed"}, func(context.Context, *sql.Tx, []int) error { return nil })
			consumer.Handle(c, outbox.Event[int]{Type: "bad"}, func(context.Context, *sql.Tx, int) error { return consumer.Permanent(errors.New("bad")) })
			send := func(kind, tenant string, n int) {
				messages := make([]outbox.Message, n)
				for i := range messages {
					messages[i] = outbox.Message{Topic: "orders", Type: kind, Key: fmt.Sprint(kind, tenant, i), Payload: []byte("1"), Headers: map[string]string{"tenant": tenant}}
				}
				must(t, orders.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := orders.Enqueue(ctx, tx, messages...)
					return err
				}))
				must(t, errors.Join(outboxtest.Drain(ctx, orders, c.Receiver()), c.Receiver().Close()))
			}
			want := func(opts receive.VerifyOptions, verdict receive.Verdict, counts string) {
				t.Helper()
				opts.Since = time.Now().Add(-time.Hour)
				v, err := receive.Verify(ctx, receive.Producer{Outbox: orders, Topics: []string{"orders"}}, billing, opts)
				must(t, err)
				if v.Verdict() != verdict || v.String() != counts {
					t.Errorf("got %q and %q because %q, want %q and %q", v.Verdict(), v, v.Reasons(), verdict, counts)
				}
			}

			send("placed", "lost", 5)
			exec(t, billing, "DELETE FROM {ready}")
			exec(t, billing, "DELETE FROM {inbox}")
			send("placed", "acme", 600) // more than one list of ids
			send("noise", "acme", 7)
			send("bad", "other", 3)
			must(t, outboxtest.Drain(ctx, billing, c))
			_, err = billing.Discard(ctx, outbox.Filter{Key: "badother0"}, 0)
			must(t, err)
			send("placed", "late", 4)
			want(receive.VerifyOptions{}, receive.NotHandled, "619 published: 600 handled, 7 ignored, 2 dead, 4 waiting, 5 missing, 1 discarded")
			acme := receive.VerifyOptions{Filter: outbox.Filter{Headers: map[string]string{"tenant": "acme"}}}
			want(acme, receive.AllHandled, "607 published: 600 handled, 7 ignored, 0 dead, 0 waiting, 0 missing")

			// Only the inbox remains, with the records of one consumer.
			must(t, outboxtest.Drain(ctx, billing, c))
			if pair[1] == "mysql" {
				in, err := inbox.New(billing.Dialect(), inbox.Config{Schema: billing.Tables().Schema, Prefix: "billing"})
				must(t, err)
				early, err := billing.Parked(ctx, outbox.Filter{Key: "badother1"}, 0, 1)
				must(t, err)
				_, err = billing.Requeue(ctx, outbox.Filter{Key: "badother1"}, 0)
				must(t, err)
				must(t, billing.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error { // as after a kill behind an early commit
					id := uuid.UUID(early[0].ID).String()
					_, recordErr := in.Record(ctx, tx, "billing", id)
					_, err := in.Record(ctx, tx, "billing", "unfinished "+id)
					return errors.Join(recordErr, err)
				}))
				want(receive.VerifyOptions{Filter: outbox.Filter{Key: "badother1"}}, receive.CannotKnow, "1 published: 0 handled, 0 ignored, 0 dead, 1 waiting, 0 missing")
			}
			exec(t, billing, "DELETE FROM {inbox} WHERE consumer <> 'billing'")
			for _, table := range []string{"ready", "parked", "done", "meta", "progress", "receiver", "control"} {
				exec(t, billing, "DROP TABLE {"+table+"}")
			}
			want(acme, receive.CannotKnow, "607 published: 600 handled, 0 ignored, 0 dead, 0 waiting, 0 missing, 7 unknown")
			if pair[1] == "postgres" { // now the records between the ids are too many to read
				exec(t, billing, "INSERT INTO {inbox} (consumer, message_id) SELECT 'billing', message_id || n FROM {inbox}, generate_series(1, 9) n")
				want(acme, receive.CannotKnow, "607 published: 600 handled, 0 ignored, 0 dead, 0 waiting, 0 missing, 7 unknown")
			}
		})
	}
}

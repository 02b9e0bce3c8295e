package inbox_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestFollowUpsGetRandomIDs(t *testing.T) {
	cause := uuid.NewString()
	followUp := func() uuid.UUID {
		o := outboxtest.New(t, outbox.Config{})
		in, err := inbox.New(o.Dialect(), inbox.Config{})
		if err != nil {
			t.Fatal(err)
		}
		var ids []uuid.UUID
		handled, err := in.Handle(t.Context(), o.DB(), "billing", cause, func(ctx context.Context, tx *sql.Tx) (err error) {
			ids, err = o.Enqueue(ctx, tx, outbox.Message{Topic: "mail", Type: "reminder"})
			return err
		})
		if !handled {
			t.Fatalf("the message was not handled: %v", err)
		}
		return ids[0]
	}
	if north, south := followUp(), followUp(); north == south {
		t.Errorf("the follow-ups of two databases share the id %v", north)
	}
}

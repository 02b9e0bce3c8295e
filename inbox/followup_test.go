package inbox_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/outboxtest"
)

// remind handles a message, and returns the id of its scheduled follow-up.
func remind(t *testing.T, o *outbox.Outbox, consumer, messageID string) uuid.UUID {
	t.Helper()
	in, err := inbox.New(o.Dialect(), inbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	own := uuid.New()
	var ids []uuid.UUID
	handled, err := in.Handle(t.Context(), o.DB(), consumer, messageID, func(ctx context.Context, tx *sql.Tx) (err error) {
		ids, err = o.Enqueue(ctx, tx, outbox.Message{Topic: "mail", Type: "reminder", Delay: time.Hour}, outbox.Message{ID: own, Topic: "mail", Type: "welcome"})
		return err
	})
	if !handled || ids[1] != own {
		t.Fatalf("got the ids %v (%v), want %v as the second", ids, err, own)
	}
	return ids[0]
}

func TestIDsOfFollowUps(t *testing.T) {
	primary, standby := outboxtest.New(t, outbox.Config{}), outboxtest.New(t, outbox.Config{})
	id := uuid.NewString()
	first := remind(t, primary, "billing", id)
	if remind(t, standby, "shipping", id) == first {
		t.Error("two consumers' follow-ups have one id")
	}
	if got := remind(t, standby, "billing", id); got != first {
		t.Errorf("got the id %v after a failover, want %v", got, first)
	}
	if remind(t, primary, "billing", "1") == remind(t, standby, "billing", "1") {
		t.Error("an id was derived from one that need not be unique")
	}
	if _, err := primary.DB().ExecContext(t.Context(), "DELETE FROM outbox_inbox"); err != nil {
		t.Fatal(err)
	}
	if remind(t, primary, "billing", id) == first {
		t.Error("two scheduled messages have one id")
	}
}

package uitest

import (
	"context"
	"database/sql"
	"log/slog"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// Handle runs the consumer "billing" until nothing is due. It handles the type order.placed, or ignores it.
func Handle(t *testing.T, box *outbox.Outbox, ignore bool) {
	t.Helper()
	c, err := consumer.New(box, consumer.Config{Name: "billing", Logger: slog.New(slog.DiscardHandler), Relay: relay.Config{UntilEmpty: true}})
	if err != nil {
		t.Fatal(err)
	}
	handled := outbox.Event[*struct{}]{Type: "order.placed"}
	if ignore {
		c.Ignore(handled.Type)
		handled.Type = "order.paid"
	}
	consumer.Handle(c, handled, func(context.Context, *sql.Tx, *struct{}) error { return nil })
	if err := c.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Correct receives an undecodable message, edits it, and lets the consumer "billing" handle the result.
// It returns the ids of the dead letter and of the handled message.
func Correct(t *testing.T, box *outbox.Outbox) (letter, handled uuid.UUID) {
	t.Helper()
	handled = uuid.New()
	letter = deadLetter(t, box, receive.Config{}, Event(handled)[1:], 1)
	if err := Operator(t, box, "a brace is missing").RequeueEdited(t.Context(), outbox.Edit{ID: letter, Payload: []byte(Event(handled))}); err != nil {
		t.Fatal(err)
	}
	stop := run(t, newReceiver(t, box, "east"), Source{})
	await.True(t, "the letter to be decoded again", func() bool {
		list, _ := box.Find(t.Context(), letter) // an error gives no list
		return len(list) == 1 && list[0].State == outbox.Discarded
	})
	stop()
	Handle(t, box, false)
	return letter, handled
}

// Oversize receives a message of the key "k" that is stored in three parts, and returns the id of the first, which is dead.
func Oversize(t *testing.T, box *outbox.Outbox) uuid.UUID {
	t.Helper()
	body := strings.Replace(Event(uuid.New()), `"data":{}`, `"partitionkey":"k","subject":"k","data":"`+strings.Repeat("x", 2500)+`"`, 1)
	return deadLetter(t, box, receive.Config{MaxPayload: 1024}, body, 3)
}

// deadLetter receives a body that is stored as so many undecodable messages, and returns the id of the first.
func deadLetter(t *testing.T, box *outbox.Outbox, cfg receive.Config, body string, parts int64) uuid.UUID {
	t.Helper()
	cfg.Name, cfg.Logger = "billing", slog.New(slog.DiscardHandler)
	r, err := receive.New(box, cfg)
	if err != nil {
		t.Fatal(err)
	}
	stop := run(t, r, Source{Bodies: []string{body}})
	await.True(t, "the undecodable message", func() bool { return r.State().Undecodable == parts })
	stop()
	Handle(t, box, false)
	dead, err := box.Parked(t.Context(), outbox.Filter{States: []string{outbox.Dead}}, 0, 1)
	if len(dead) == 0 {
		t.Fatal("there is no dead letter:", err)
	}
	return dead[0].ID
}

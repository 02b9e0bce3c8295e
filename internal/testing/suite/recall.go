package suite

import (
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// A permit recalls each message that has a deadline.
type permit struct{}

func (permit) Valid(deadline time.Time) bool { return deadline.IsZero() }
func (permit) Use(deadline time.Time) bool   { return deadline.IsZero() }

// Recalls checks that p gives back a message that may no longer be sent, keeps its key's order, and sends other keys.
func Recalls(tb testing.TB, p relay.Publisher, topic string) {
	tb.Helper()
	messages := []relay.Message{Message(topic, "late"), Message(topic, "other")}
	messages[0].Deadline = time.Now()
	if o, ok := p.(relay.Orderer); ok && o.KeepsOrder() {
		messages = append(messages, Message(topic, "late"))
	}
	errs := p.Publish(passthrough.WithPermit(tb.Context(), permit{}), messages)
	if !errors.Is(errs[0], passthrough.ErrRecalled) || errs[1] != nil || len(errs) > 2 && errs[2] == nil {
		tb.Errorf("got %v, want the first message recalled and only the second accepted", errs)
	}
}

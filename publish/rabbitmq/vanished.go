package rabbitmq

import (
	"context"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

// flagSuffix ends the name of a queue's flag: an empty queue that says that a loss has yet to be reported.
//
// A queue that has vanished loses messages until it is bound again, so only then can a mend be complete. But by then
// nothing else shows the loss to another instance, or after a crash.
const flagSuffix = ".outbox-lost"

// noteVanished reports or flags the loss of a queue that is missing, if the consumer has read it before.
func (r *reader) noteVanished(ctx context.Context, past receive.Past) error {
	if past.CaughtUp.IsZero() && !past.Joined {
		return nil
	}
	lost := r.vanished(past)
	if r.usesFlag(past) {
		err := r.conn.scratch(func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(r.Queue+flagSuffix, true, false, false, false, amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeClassic})
			return err
		})
		if !isCode(err, amqp.AccessRefused) {
			return err
		}
		lost.Reason += fmt.Sprintf(". To let the receiver mend all of such a loss, grant configure on the queue %s", r.Queue+flagSuffix)
	}
	lost.MayLast = true
	return receive.MemoryOf(r.sink).Lost(ctx, lost)
}

func (r *reader) usesFlag(past receive.Past) bool {
	return past.Mends && len(r.Queue+flagSuffix) <= maxShortString
}

// reportFlagged reports the loss that a flag stands for, if there is one, and then deletes the flag.
func (r *reader) reportFlagged(ctx context.Context, past receive.Past) error {
	if !r.usesFlag(past) {
		return nil
	}
	_, err := r.conn.inspect(r.Queue + flagSuffix)
	if isMissing(err) || isCode(err, amqp.AccessRefused) {
		return nil
	}
	if err != nil {
		return err
	}
	lost := r.vanished(past)
	if n := r.flagsTaken.Load(); n > 0 { // the queue may vanish twice before the consumer catches up
		lost.ID += fmt.Sprint(" again ", n)
	}
	if err := receive.MemoryOf(r.sink).Lost(ctx, lost); err != nil {
		return err
	}
	r.flagsTaken.Add(1)
	return r.conn.scratch(func(ch *amqp.Channel) error {
		_, err := ch.QueueDelete(r.Queue+flagSuffix, false, false, false)
		return err
	})
}

// vanished returns the loss of the queue.
func (r *reader) vanished(past receive.Past) receive.Loss {
	what := fmt.Sprintf("queue %q", r.Queue)
	lost := loss.VanishedEarly(r.Queue, what)
	if !past.CaughtUp.IsZero() {
		lost = receive.Loss{
			ID: fmt.Sprint("vanished ", what, " ", past.CaughtUp.UnixNano()), Topic: r.Queue,
			Reason: fmt.Sprintf("the %s has vanished with its messages and bindings, and the receiver declares it again: check that no policy lets it expire", what),
		}
	}
	if r.Exchange == "" {
		lost.MayLast = true
		lost.Remedy = "if the queue had bindings, add them again"
	}
	return lost
}

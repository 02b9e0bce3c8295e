package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/receive"
)

const (
	deliveryLimitArg = "x-delivery-limit"
	// noLimit is a delivery limit that no message reaches. RabbitMQ 3 would take -1 as a limit.
	noLimit = 1_000_000_000
	// migration is the remedy for a queue's arguments, which cannot be changed.
	migration = "set SingleInstance (single_instance=true in a URL) to read it as it is, or to empty it before you move to a new queue"
)

// queueArgs returns the arguments of every queue that a source or a publisher creates.
func queueArgs() amqp.Table {
	return amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum, amqp.SingleActiveConsumerArg: true, deliveryLimitArg: int64(noLimit)}
}

// prepare declares, checks and binds the queue, and returns its settings.
func (r *reader) prepare(ctx context.Context) (settings, error) {
	past := receive.MemoryOf(r.sink).Past() // ask first: another instance may be about to declare the queue and catch up
	_, err := r.conn.inspect(r.Queue)
	missing := isMissing(err)
	if missing {
		err = r.noteVanished(ctx, past)
	}
	if err != nil {
		return settings{}, err
	}
	queue, err := r.declare(missing)
	if err == nil {
		err = r.judge(ctx, queue)
	}
	if err != nil {
		return queue, err
	}
	if missing {
		if !backoff.Sleep(ctx, settleFor) {
			return queue, ctx.Err()
		}
	}
	for _, key := range r.RoutingKeys {
		err := r.conn.scratch(func(ch *amqp.Channel) error { return ch.QueueBind(r.Queue, key, r.Exchange, false, nil) })
		if isCode(err, amqp.NotFound) {
			return queue, fmt.Errorf("%w: declare the exchange (rabbitmqadmin declare exchange --name %s --type topic --durable true)", err, r.Exchange)
		}
		if err != nil {
			return queue, err
		}
	}
	return queue, r.reportFlagged(ctx, past)
}

// inspect counts a queue's consumers and ready messages.
func (c *connection) inspect(queue string) (q amqp.Queue, err error) {
	err = c.scratch(func(ch *amqp.Channel) error {
		q, err = ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		return err
	})
	return q, err
}

// isMissing reports whether err says that a queue does not exist. A queue whose node is down has the same code.
func isMissing(err error) bool {
	refusal, ok := errors.AsType[*amqp.Error](err)
	return ok && strings.HasPrefix(refusal.Reason, "NOT_FOUND - no queue ")
}

// declare declares the queue and returns its settings. AMQP cannot list them. But the server names one
// difference each time it refuses a declaration, so declare adopts those until none is left.
func (r *reader) declare(missing bool) (settings, error) {
	queue := settings{args: queueArgs(), shown: make(map[string]bool)}
	for {
		err := r.conn.scratch(func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(r.Queue, !queue.transient, queue.autoDelete, false, false, queue.args)
			return err
		})
		refusal, ok := errors.AsType[*amqp.Error](err)
		if !ok {
			return queue, err
		}
		differs := refusal.Code == amqp.PreconditionFailed
		if differs {
			adopted := queue.adopt(refusal.Reason)
			if adopted {
				continue
			}
		}
		if !missing && (differs || refusal.Code == amqp.AccessRefused) {
			queue.giveUp(refusal.Reason)
			return queue, nil
		}
		return queue, err
	}
}

// judge refuses a queue that is known to be unsafe, and logs a warning about one that may be.
func (r *reader) judge(ctx context.Context, queue settings) error {
	if kind := queue.kind(); kind != "" && kind != amqp.QueueTypeQuorum && kind != amqp.QueueTypeClassic {
		return fmt.Errorf("its type is %s: name a quorum or classic queue", kind)
	}
	version, _ := r.conn.amqp.Properties["version"].(string)
	flaws := queue.flaws(version)
	if len(flaws) > 0 && !r.SingleInstance {
		return fmt.Errorf("%s: %s", strings.Join(flaws, "; "), migration)
	}
	for _, why := range append(flaws, queue.risks()...) {
		r.warn(ctx, why)
	}
	return nil
}

// warn logs why the queue is not safe, once for each reason.
func (r *reader) warn(ctx context.Context, why string) {
	if _, repeated := r.warned.LoadOrStore([2]string{r.Queue, why}, true); !repeated {
		r.Logger.WarnContext(ctx, "the queue may lose or reorder messages", "queue", r.Queue, "reason", why)
	}
}

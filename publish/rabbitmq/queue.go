package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/backoff"
)

const (
	deliveryLimitArg = "x-delivery-limit"
	// noLimit is a delivery limit that no message reaches. RabbitMQ 3 would take -1 as a limit.
	noLimit = 1_000_000_000
	// replaceQueue is the remedy for a queue's arguments, which cannot be changed.
	replaceQueue = "name a new queue, or delete this one once it is empty, so that the source declares it"
)

// prepare declares, checks and binds the queue, and returns its arguments.
func (r *reader) prepare(ctx context.Context) (amqp.Table, error) {
	_, err := r.inspect()
	missing := isCode(err, amqp.NotFound)
	args, err := r.declare()
	if err != nil {
		return nil, err
	}
	if why := flaw(args); why != "" {
		return nil, fmt.Errorf("%s: %s", why, replaceQueue)
	}
	if missing && !backoff.Sleep(ctx, settleFor) {
		return nil, ctx.Err()
	}
	for _, key := range r.RoutingKeys {
		err := r.conn.scratch(func(ch *amqp.Channel) error { return ch.QueueBind(r.Queue, key, r.Exchange, false, nil) })
		if isCode(err, amqp.NotFound) {
			return nil, fmt.Errorf("%w: declare the exchange (rabbitmqadmin declare exchange --name %s --type topic --durable true)", err, r.Exchange)
		}
		if err != nil {
			return nil, err
		}
	}
	return args, nil
}

// inspect counts the queue's consumers and ready messages.
func (r *reader) inspect() (q amqp.Queue, err error) {
	err = r.conn.scratch(func(ch *amqp.Channel) error {
		q, err = ch.QueueDeclarePassive(r.Queue, true, false, false, false, nil)
		return err
	})
	return q, err
}

// difference matches the server's refusal to declare a queue that exists with another argument.
var difference = regexp.MustCompile(`inequivalent arg '(x-[^']+)' .* but current is (?:none|(?:the value )?'(.*?)'(?: of type '(\w+)')?)$`)

// declare declares the queue and returns its arguments. AMQP cannot list them. But the server names one
// difference each time it refuses a declaration, so declare adopts those until none is left.
func (r *reader) declare() (amqp.Table, error) {
	args := amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum, amqp.SingleActiveConsumerArg: true, deliveryLimitArg: int64(noLimit)}
	adopted := make(map[string]bool)
	for {
		err := r.conn.scratch(func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(r.Queue, true, false, false, false, args)
			return err
		})
		refusal, ok := errors.AsType[*amqp.Error](err)
		if !ok || refusal.Code != amqp.PreconditionFailed && refusal.Code != amqp.ResourceLocked {
			return args, err
		}
		found := difference.FindStringSubmatch(refusal.Reason)
		if found == nil || adopted[found[1]] {
			return nil, fmt.Errorf("it is not a durable queue that the source can check (%w): %s", err, replaceQueue)
		}
		name, value, kind := found[1], found[2], found[3]
		adopted[name] = true
		number, notNumber := strconv.ParseInt(value, 10, 64)
		switch {
		case value == "" && kind == "":
			delete(args, name)
		case kind != "longstr" && notNumber == nil:
			args[name] = number
		case kind != "longstr" && (value == "true" || value == "false"):
			args[name] = value == "true"
		default:
			args[name] = value
		}
	}
}

// flaw returns why a queue could reorder or drop the messages that an instance gives back, or "".
func flaw(args amqp.Table) string {
	limit, limited := args[deliveryLimitArg].(int64)
	switch kind, retry := args[amqp.QueueTypeArg], args["x-delayed-retry-type"]; {
	case args["x-max-priority"] != nil:
		return "it has x-max-priority, so messages can overtake each other"
	case kind == nil || kind == amqp.QueueTypeClassic:
		return ""
	case kind != amqp.QueueTypeQuorum:
		return fmt.Sprintf("its type is %v, and not quorum or classic", kind)
	case !isSingle(args): // quorum queues have no exclusive consumers
		return "it lacks x-single-active-consumer=true, so instances would share a key's messages"
	case !limited || limit >= 0 && limit < noLimit:
		return "it lacks x-delivery-limit=-1, so it drops messages after some restarts of the consumer"
	case retry != nil && retry != "disabled":
		return "it has x-delayed-retry-type, so newer messages overtake returned ones"
	}
	return ""
}

// isSingle reports whether a queue has a single active consumer.
func isSingle(args amqp.Table) bool {
	single, _ := args[amqp.SingleActiveConsumerArg].(bool)
	return single
}

package rabbitmq

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

var (
	errNoConfirm = errors.New("no confirm")
	// errException means that the server closed a channel because of one of its messages.
	errException = errors.New("channel closed")
	errLost      = errors.New("connection lost")
	errNoAnswer  = errors.New("no answer")
	errBlocked   = errors.New("the server blocks publishers")
)

// unroutable returns the error for a message that the server could not route to any queue.
func (c *call) unroutable(conn *connection, i int, r *amqp.Return) error {
	s, topic := c.encoded[i], c.Messages[i].Topic
	switch {
	case s.exchange != "":
		err := fmt.Errorf("rabbitmq publisher: topic %q: exchange %q has no queue for routing key %q (%s): bind one (rabbitmqadmin declare binding --source %s --destination-type queue --destination QUEUE --routing-key %s), or set AllowUnrouted (allow_unrouted=true in a URL) to drop events without a subscriber, then requeue any dead messages",
			topic, s.exchange, s.key, strings.ToLower(r.ReplyText), s.exchange, s.key)
		// A headers exchange may route the topic's other messages, and each success restarts the topic's
		// grace period. So track a separate grace period for this message.
		if own := c.p.returned.Missing(s.MessageId, err); relay.IsPermanent(own) {
			return own
		}
		return c.p.missing.Missing(topic, err)
	case c.p.cfg.CreateQueues:
		conn.known.Delete(s.place())
		return relay.Backpressure(fmt.Errorf("rabbitmq publisher: topic %q: queue %q was deleted: the next try declares it again", topic, s.key))
	}
	args, _ := json.Marshal(queueArgs()) //nolint:errchkjson // they always encode
	return c.p.missing.Missing(topic, fmt.Errorf("rabbitmq publisher: topic %q: there is no queue %q (%s): start its receiver, or declare it (rabbitmqadmin declare queue --name %s --type quorum --durable true --arguments '%s'), then requeue any dead messages",
		topic, s.key, strings.ToLower(r.ReplyText), s.key, args))
}

// explain classifies a server's error and adds its remedy.
func (c *call) explain(err error, i int) error {
	s, topic := c.encoded[i], c.Messages[i].Topic
	failed := fmt.Errorf("rabbitmq publisher: topic %q: %w", topic, err)
	switch {
	case isCode(err, amqp.NotFound) && s.exchange == "": // from declaring a queue
		return relay.Backpressure(fmt.Errorf("%w: start the queue's node", failed))
	case isCode(err, amqp.NotFound):
		return c.p.missing.Missing(topic, fmt.Errorf("%w: declare the exchange (rabbitmqadmin declare exchange --name %s --type topic --durable true) and bind a queue to it, then requeue any dead messages", failed, s.exchange))
	case isCode(err, amqp.PreconditionFailed) && strings.Contains(err.Error(), "message size"):
		return relay.Permanent(fmt.Errorf("%w: raise the server's max_message_size, or store the payload elsewhere", failed))
	case isCode(err, amqp.AccessRefused) && strings.Contains(err.Error(), "token has expired"):
		return relay.Unavailable(fmt.Errorf("%w: renew the token", failed))
	case isCode(err, amqp.AccessRefused):
		return relay.Backpressure(fmt.Errorf("%w: grant the user that permission, or renew its token", failed))
	}
	return failed
}

// isUnanswered reports whether the server gave no answer.
func isUnanswered(err error) bool {
	return errors.Is(err, errNoAnswer) || errors.Is(err, waves.ErrClosed) || errors.Is(err, errLost)
}

// stopped returns the error for messages that a wave left unconfirmed.
func stopped(ctx context.Context, conn *connection, why error) error {
	failed := fmt.Errorf("rabbitmq publisher: %w", why)
	if reason := conn.blocked.Load(); reason != nil {
		return relay.Unavailable(fmt.Errorf("%w: %w: %s", failed, errBlocked, *reason))
	}
	if ctx.Err() != nil && !errors.Is(why, errLost) && !errors.Is(why, waves.ErrClosed) {
		return fmt.Errorf("%w: %w", failed, context.Cause(ctx))
	}
	// If a message made the server close the connection, that must not count as an outage, or
	// the message would be retried forever.
	var e *amqp.Error
	if errors.As(why, &e) && e.Server && e.Code != amqp.ConnectionForced {
		return failed
	}
	return relay.Unavailable(failed)
}

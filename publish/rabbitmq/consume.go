package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

const (
	// prefetch limits the unacknowledged messages. It must be the same in all instances, and must never shrink:
	// a quorum queue puts returned messages behind those that were returned earlier and are still waiting.
	prefetch = 500
	// ackTimeout replaces the server's consumer timeout. At that timeout, a quorum queue of RabbitMQ 4.3
	// takes back only the overdue messages, and gives them and the newest to the next consumer.
	ackTimeout = 365 * 24 * time.Hour
	// standbyEvery is how often an instance that waits checks whether the other consumers have gone.
	standbyEvery = time.Second
)

var errNotAlone = errors.New("another consumer began to read the queue at the same moment")

// consume starts a consumer. Unless the server picks the active one, consume waits until it can be the only one.
func (r *reader) consume(ctx context.Context, queue settings) (*amqp.Channel, <-chan amqp.Delivery, error) {
	alone, exclusive := r.SingleInstance || !queue.isSingle(), !queue.isSingle() && queue.kind() != amqp.QueueTypeQuorum
	args := amqp.Table{}
	if queue.kind() == amqp.QueueTypeQuorum { // classic queues refuse the argument
		args[amqp.ConsumerTimeoutArg] = ackTimeout.Milliseconds()
	}
	if !alone {
		return r.subscribe(false, args)
	}
	r.standsBy.Store(true)
	defer r.standsBy.Store(false)
	for refused := false; ; {
		q, err := r.conn.inspect(r.Queue)
		if err != nil {
			return nil, nil, err
		}
		if q.Consumers == 0 {
			// A classic queue with a single active consumer refuses every exclusive one.
			ch, incoming, err := r.subscribeAlone(ctx, queue, exclusive && (!refused || queue.unknown == ""), args)
			refused = isInUse(err)
			if !refused {
				return ch, incoming, err
			}
		} else {
			refused = false
		}
		r.sink.Waiting(int64(q.Messages))
		if !backoff.Sleep(ctx, standbyEvery) {
			return nil, nil, ctx.Err()
		}
	}
}

func (r *reader) subscribe(exclusive bool, args amqp.Table) (*amqp.Channel, <-chan amqp.Delivery, error) {
	ch, err := r.conn.amqp.Channel()
	if err != nil {
		return nil, nil, err
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return nil, nil, err
	}
	incoming, err := ch.Consume(r.Queue, "", false, exclusive, false, false, args)
	return ch, incoming, err
}

// subscribeAlone subscribes, and fails if the queue has a second consumer. Quorum queues have no exclusive consumers to prevent that.
//
// It counts over another connection: on the reader's, the answer may be stuck behind messages that do not fit in memory.
// It connects first, because a second consumer that notices this one soon leaves again.
func (r *reader) subscribeAlone(ctx context.Context, queue settings, exclusive bool, args amqp.Table) (*amqp.Channel, <-chan amqp.Delivery, error) {
	if exclusive && queue.unknown == "" {
		return r.subscribe(true, args)
	}
	conn, err := r.connect(ctx, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("open a second connection, to count the queue's consumers: %w", err)
	}
	defer conn.close()
	defer context.AfterFunc(ctx, conn.close)()
	ch, incoming, err := r.subscribe(exclusive, args)
	if err != nil {
		return nil, nil, err
	}
	q, err := conn.inspect(r.Queue)
	if err == nil && q.Consumers > 1 {
		err = errNotAlone
	}
	return ch, incoming, err
}

// isInUse reports whether err says that a queue is in exclusive use. A long name cuts off those words.
func isInUse(err error) bool {
	refusal, ok := errors.AsType[*amqp.Error](err)
	return ok && strings.HasPrefix(refusal.Reason, "ACCESS_REFUSED - queue ")
}

package rabbitmq

import (
	"cmp"
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

const (
	// rollSuffix ends the name of a queue's roll.
	rollSuffix = ".outbox-readers"
	// nodeTimeout is the longest that a cluster takes, by default, to notice that a node has vanished.
	nodeTimeout = 75 * time.Second
)

// watchReaders reports a loss whenever the queue has more readers than the consumer has instances, for so long
// that none can be left from an instance that has vanished. It runs until ctx ends or a report fails.
func (r *reader) watchReaders(ctx context.Context) error {
	// The server drops a silent connection within three heartbeats.
	enough := int(max(3*r.conn.amqp.Config.Heartbeat, nodeTimeout)/lookEvery) + 3
	memory, list := receive.MemoryOf(r.sink), &roll{conn: r.conn, name: r.Queue + rollSuffix}
	// A stranger empties the queue too, so CaughtUp counts only from before it came.
	alone := memory.Past().CaughtUp
	for looks := 0; ; {
		looks++
		caughtUp := memory.Past().CaughtUp
		readers := r.countReaders(ctx, list)
		if !outnumber(ctx, readers, memory) {
			looks, alone = 0, caughtUp
		}
		if looks == enough {
			looks = 0
			shared := loss.Shared(r.Queue, fmt.Sprintf("queue %q", r.Queue))
			shared.Since = cmp.Or(alone, memory.Past().JoinedAt)
			if err := memory.Lost(ctx, shared); err != nil {
				return err
			}
		}
		if !backoff.Sleep(ctx, lookEvery) {
			return ctx.Err()
		}
	}
}

// outnumber reports whether there are certainly more readers than instances.
func outnumber(ctx context.Context, readers int, memory receive.Memory) bool {
	if readers <= 1 {
		return false
	}
	instances, err := memory.Instances(ctx)
	return err == nil && readers > instances
}

// countReaders returns a lower bound of the number of those who read the queue or wait to do so.
func (r *reader) countReaders(ctx context.Context, list *roll) int {
	listed, err := list.call()
	if isCode(err, amqp.AccessRefused) {
		r.warn(ctx, fmt.Sprintf("the source may not notice another consumer of it: grant configure and read on the queue %s", list.name))
	}
	q, _ := r.conn.inspect(r.Queue) // a failure counts nobody
	if r.standsBy.Load() {
		q.Consumers++
	}
	return max(listed, q.Consumers)
}

// A roll is an empty queue that every instance consumes, so that they can be counted. The queue that they read
// may not show them: a quorum queue counts only its active consumer.
type roll struct {
	conn    *connection
	name    string
	refused bool
	joined  *amqp.Channel
	cancels chan string // is ready once the consumer has ended
}

// call joins the roll if necessary, and counts its consumers. It gives up for good once access is refused.
func (l *roll) call() (n int, err error) {
	if l.refused || len(l.name) > maxShortString {
		return 0, nil
	}
	err = l.conn.scratch(func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclare(l.name, true, true, false, false, amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeClassic})
		n = q.Consumers
		return err
	})
	if err == nil {
		err = l.join()
	}
	l.refused = isCode(err, amqp.AccessRefused)
	return n, err
}

func (l *roll) join() (err error) {
	if l.joined != nil {
		select {
		case <-l.cancels:
			_ = l.joined.Close()
		default:
			return nil
		}
	}
	l.joined, err = l.conn.amqp.Channel()
	if err != nil {
		return err
	}
	l.cancels = l.joined.NotifyCancel(make(chan string, 1))
	_, err = l.joined.Consume(l.name, "", false, false, false, false, nil)
	return err
}

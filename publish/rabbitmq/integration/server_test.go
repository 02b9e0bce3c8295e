// Package integration_test tests the publisher on a real RabbitMQ in a container.
package integration_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/rabbittest"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
)

const (
	user     = rabbittest.User
	password = rabbittest.Password
	plugins  = "[rabbitmq_consistent_hash_exchange,rabbitmq_auth_backend_oauth2].\n"
)

// broker is a real server and what the test has read from it.
type broker struct {
	*rabbittest.Server
	spare []string // unused quorum queues

	mu   sync.Mutex
	conn *amqp.Connection // the test's own connection
	read map[string][]publishtest.Received
}

func newBroker(tb testing.TB) *broker {
	tb.Helper()
	server := rabbittest.New(tb, map[string]string{"enabled_plugins": plugins, "advanced.config": oauthConfig})
	return &broker{Server: server, read: make(map[string][]publishtest.Received)}
}

// control runs rabbitmqctl.
func (b *broker) control(tb testing.TB, args ...string) {
	tb.Helper()
	if err := b.Control(context.Background(), args...); err != nil {
		tb.Fatal(err)
	}
}

// channel opens a channel on the test's own connection.
func (b *broker) channel() (*amqp.Channel, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn == nil || b.conn.IsClosed() {
		conn, err := amqp.DialConfig(b.URL(), amqp.Config{Heartbeat: time.Minute})
		if err != nil {
			return nil, err
		}
		b.conn = conn
	}
	return b.conn.Channel()
}

// open returns a channel that closes with the test.
func (b *broker) open(tb testing.TB) *amqp.Channel {
	tb.Helper()
	ch, err := b.channel()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = ch.Close() })
	return ch
}

func (b *broker) bind(tb testing.TB, queue, exchange, key string, args amqp.Table) {
	tb.Helper()
	if err := b.open(tb).QueueBind(queue, key, exchange, false, args); err != nil {
		tb.Fatal(err)
	}
}

// declare creates a queue of the given type, with the given arguments.
func (b *broker) declare(queue, kind string, args amqp.Table) error {
	ch, err := b.channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	all := amqp.Table{amqp.QueueTypeArg: kind}
	maps.Copy(all, args)
	_, err = ch.QueueDeclare(queue, true, false, false, false, all)
	return err
}

// remove deletes a queue.
func (b *broker) remove(queue string) error {
	ch, err := b.channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	_, err = ch.QueueDelete(queue, false, false, false)
	return err
}

// newTopic returns a new queue that survives a crash. The server persists a new quorum queue's name
// only after a delay, and forcing that is slow, so newTopic declares quorum queues in batches.
func (b *broker) newTopic(ctx context.Context, kind string) (string, error) {
	if kind != amqp.QueueTypeQuorum {
		topic := "topic." + uuid.NewString()
		return topic, b.declare(topic, kind, nil)
	}
	if len(b.spare) == 0 {
		batch := make([]string, 12)
		for i := range batch {
			batch[i] = "topic." + uuid.NewString()
			if err := b.declare(batch[i], kind, nil); err != nil {
				return "", err
			}
		}
		if err := b.Control(ctx, "eval", "[dets:sync(T) || T <- dets:all()]."); err != nil {
			return "", err
		}
		b.spare = batch
	}
	topic := b.spare[0]
	b.spare = b.spare[1:]
	return topic, nil
}

// consume drains the queue and returns all messages seen so far. It ignores redeliveries after
// a lost acknowledgement.
func (b *broker) consume(_ context.Context, topic string) ([]publishtest.Received, error) {
	ch, err := b.channel()
	if err != nil {
		return nil, err
	}
	defer ch.Close()
	b.mu.Lock()
	defer b.mu.Unlock()
	for {
		d, ok, err := ch.Get(topic, false)
		if err != nil {
			return nil, err
		}
		if !ok {
			return slices.Clone(b.read[topic]), nil
		}
		m, err := rabbitmq.Decode(&d)
		if err != nil {
			return nil, err
		}
		if d.MessageId != m.ID.String() || d.ContentType != m.ContentType && !cloudevents.IsStructured(m.ContentType) || d.Type != m.Type || d.DeliveryMode != amqp.Persistent ||
			!d.Timestamp.Equal(m.CreatedAt.Truncate(time.Second)) {
			return nil, fmt.Errorf("the properties of %+v are %+v", m, d)
		}
		again := d.Redelivered && slices.ContainsFunc(b.read[topic], func(r publishtest.Received) bool { return r.ID == m.ID })
		if !again {
			b.read[topic] = append(b.read[topic], publishtest.Received{Message: m.Message, Replay: m.Replay})
		}
		if err := d.Ack(false); err != nil {
			return nil, err
		}
	}
}

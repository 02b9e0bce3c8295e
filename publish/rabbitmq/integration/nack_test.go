package integration_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/relay"
)

// limit makes a queue nack messages beyond the first n.
func limit(n int) amqp.Table {
	return amqp.Table{amqp.QueueMaxLenArg: n, amqp.QueueOverflowArg: amqp.QueueOverflowRejectPublish}
}

// full implements Target.Full. A policy sets the limit, because a queue's arguments cannot change.
func (b *broker) full(ctx context.Context) (string, func(context.Context) error, error) {
	topic := "topic." + uuid.NewString()
	if err := b.Control(ctx, "set_policy", topic, topic, `{"max-length":10,"overflow":"reject-publish"}`); err != nil {
		return "", nil, err
	}
	relieve := func(ctx context.Context) error { return b.Control(ctx, "clear_policy", topic) }
	return topic, relieve, b.declare(topic, amqp.QueueTypeClassic, nil)
}

// halfFull returns a topic whose keys are hashed over two quorum queues. One is full.
// The other has the topic's name.
func (b *broker) halfFull(t *testing.T) string {
	t.Helper()
	exchange := uuid.NewString()
	topic := exchange + "!"
	if err := b.open(t).ExchangeDeclare(exchange, "x-consistent-hash", true, false, false, false, amqp.Table{"hash-header": "cloudEvents_subject"}); err != nil {
		t.Fatal(err)
	}
	if err := b.declare(topic, amqp.QueueTypeQuorum, nil); err != nil {
		t.Fatal(err)
	}
	full := b.topic(t, amqp.QueueTypeQuorum, limit(1))
	p := connect(t, b.URL(), rabbitmq.Config{})
	for suite.Publish(t, p, suite.Message(full, "filler"))[0] == nil {
		time.Sleep(time.Millisecond) // a quorum queue needs a moment to notice that it is full
	}
	b.bind(t, topic, exchange, "1", nil)
	b.bind(t, full, exchange, "1", nil)
	return topic
}

// burst publishes 1,000 keys in one call and returns the ids that were accepted.
func burst(t *testing.T, p relay.Publisher, topic string) (accepted []uuid.UUID) {
	t.Helper()
	ms := make([]relay.Message, 1000)
	for i := range ms {
		ms[i] = suite.Message(topic, strconv.Itoa(i))
	}
	for i, err := range suite.Publish(t, p, ms...) {
		if err == nil {
			accepted = append(accepted, ms[i].ID)
		} else if !relay.IsBackpressure(err) && !t.Failed() {
			t.Errorf("Publish = %v, want backpressure", err)
		}
	}
	return accepted
}

// drain starts a consumer. The function it returns waits until the consumer has caught
// up, and checks that it got every accepted message.
func (b *broker) drain(t *testing.T, queue string) func(accepted []uuid.UUID) {
	t.Helper()
	ch := b.open(t)
	if err := ch.Qos(20, 0, false); err != nil {
		t.Fatal(err)
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	last, got, done := suite.Message(queue, "last"), make(map[string]bool), make(chan struct{})
	go func() {
		defer close(done)
		for d := range deliveries {
			got[d.MessageId] = true
			if d.Ack(false) != nil || d.MessageId == last.ID.String() {
				return
			}
		}
	}()
	return func(accepted []uuid.UUID) {
		t.Helper()
		p := connect(t, b.URL(), rabbitmq.Config{})
		await.NoError(t, "room in the queue", func(context.Context) error { return suite.Publish(t, p, last)[0] })
		<-done
		lost := 0
		for _, id := range accepted {
			if !got[id.String()] {
				lost++
			}
		}
		if lost > 0 || len(accepted) == 0 {
			t.Errorf("%d of %d accepted messages are in no queue", lost, len(accepted))
		}
	}
}

// The full queue nacks at once. The other queue later sends a multiple ack whose range includes the nacked tags.
func testNackAmongAcks(t *testing.T, b *broker) {
	topic := b.halfFull(t)
	accepted := burst(t, connect(t, b.URL(), rabbitmq.Config{Route: route}), topic)
	b.drain(t, topic)(accepted)
}

// A single queue also mixes nacks and acks, if a consumer keeps making room in it.
func testNackWhileConsuming(t *testing.T, b *broker) {
	topic := b.topic(t, amqp.QueueTypeClassic, limit(10))
	check := b.drain(t, topic)
	p := connect(t, b.URL(), rabbitmq.Config{})
	var accepted []uuid.UUID
	const bursts = 5
	for range bursts {
		accepted = append(accepted, burst(t, p, topic)...)
	}
	if len(accepted) == bursts*1000 {
		t.Error("all messages were accepted, want some nacked")
	}
	check(accepted)
}

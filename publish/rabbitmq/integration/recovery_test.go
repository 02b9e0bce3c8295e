package integration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/recoverytest"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

const topics = "amq.topic" // every server has this exchange

// testRecovery deletes the queue of one of an exchange's consumers.
func testRecovery(t *testing.T, b *broker) {
	recoverytest.Run(t, recoverytest.Broker{
		Topic: func(context.Context) (string, error) { return "topic." + uuid.NewString(), nil },
		Publisher: func(context.Context) (relay.Publisher, error) {
			route := func(topic string) (exchange, key string) { return topics, topic }
			return rabbitmq.Connect(b.URL(), rabbitmq.Config{Route: route}, amqp.Config{})
		},
		Source: func(_ context.Context, topic, _ string) (receive.Source, error) {
			return rabbitmq.NewSource(b.URL(), rabbitmq.SourceConfig{Exchange: topics, RoutingKeys: []string{topic}}, amqp.Config{})
		},
		Lose: func(_ context.Context, _, consumer string) error { return b.remove(consumer) },
	})
}

// A consumer that can mend reports a vanished queue once that is bound again, even if another instance has bound it.
func testFlag(t *testing.T, b *broker) {
	sink := &sinktest.Sink{Name: uuid.NewString()}
	past := receive.Past{CaughtUp: time.Now(), Mends: true}
	bound := source(t, b.URL(), rabbitmq.SourceConfig{Exchange: topics, RoutingKeys: []string{sink.Name}}, amqp.Config{})
	losses := func(s receive.Source) []receive.Loss {
		m := &sinktest.Memory{Known: past}
		in := sink.Start(t, sinktest.Remembering(s, m))
		in.Connected(t)
		in.Stop()
		return m.Losses()
	}
	sink.Start(t, sinktest.Remembering(bound, &sinktest.Memory{Known: past, Refusal: errors.New("the database is down")})).Fails(t, "is down")
	b.send(t, topics, sink.Name, numbers(0, 1)...)
	if q, err := b.open(t).QueueDeclarePassive(sink.Name, true, false, false, false, nil); err != nil || q.Consumers > 0 {
		t.Fatalf("got the queue %+v and the error %v, want a queue without consumers", q, err)
	}
	first := losses(bound)
	if len(first) != 1 || first[0].MayLast || first[0].Lasting {
		t.Fatalf("got %+v, want one loss that has ended", first)
	}
	in := sink.Start(t, bound)
	sink.Counts(t, 1) // the queue was bound before the first report
	in.Stop()
	if got := losses(bound); len(got) > 0 {
		t.Errorf("got %+v after the loss was reported", got)
	}

	must(t, b.remove(sink.Name))
	if got := losses(bound); len(got) != 1 || got[0].ID == first[0].ID {
		t.Errorf("got %+v, want a new loss", got)
	}
	must(t, b.remove(sink.Name))
	if got := losses(b.source(t)); len(got) != 1 || !got[0].MayLast {
		t.Errorf("got %+v, want a loss that may last, since the source knows no bindings", got)
	}
}

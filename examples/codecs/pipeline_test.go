package codecs

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

const maxAttempts = 2

// A pipeline is a producer and a consumer that share only a topic and a registry.
type pipeline struct {
	t              *testing.T
	address, topic string
	registry       *registry

	customers *Customers
	box       *outbox.Outbox
	publisher *kafka.Publisher

	consumer *consumer.Consumer
}

func newPipeline(t *testing.T, b broker) *pipeline {
	p := &pipeline{t: t, address: b.address, topic: rand.Text(), registry: startRegistry(t)}
	b.create(t, p.topic)
	p.openProducer()
	p.openConsumer()
	return p
}

func (p *pipeline) openProducer() {
	p.customers = NewCustomers(p.registry.client, p.topic)
	check(p.t, p.customers.Register(p.t.Context()))
	p.box = outboxtest.New(p.t, outbox.Config{})
	publisher, err := kafka.Connect(p.address, kafka.Config{Base64Keys: []string{p.topic}})
	check(p.t, err)
	p.t.Cleanup(func() { check(p.t, publisher.Close()) })
	p.publisher = publisher
}

func (p *pipeline) openConsumer() {
	box := outboxtest.New(p.t, outbox.Config{})
	_, err := box.DB().ExecContext(p.t.Context(), "CREATE TABLE customers (id INTEGER PRIMARY KEY, name TEXT, plan TEXT)")
	check(p.t, err)
	topics := []string{p.topic}
	source, err := kafka.NewSource(p.address, kafka.SourceConfig{Topics: topics, Base64Keys: topics, Group: p.topic})
	check(p.t, err)
	const soon = 10 * time.Millisecond
	p.consumer, err = consumer.New(box, consumer.Config{
		Name:    "mirror",
		Source:  source,
		Receive: receive.Config{Plain: true},
		Relay:   relay.Config{MaxAttempts: maxAttempts, RetryMin: soon, RetryMax: soon, BreakerMin: soon, BreakerMax: soon},
		Logger:  slog.New(slog.NewTextHandler(p.t.Output(), nil)),
	})
	check(p.t, err)
	customers := NewCustomers(p.registry.client, p.topic)
	consumer.Handle(p.consumer, customers.Changed, customers.Mirror)
}

// change publishes a customer's new state.
func (p *pipeline) change(id int64, customer *Customer) {
	p.publish(func(ctx context.Context, tx *sql.Tx) error {
		return p.customers.Enqueue(ctx, p.box, tx, id, customer)
	})
}

// send publishes any message.
func (p *pipeline) send(m outbox.Message) {
	p.publish(func(ctx context.Context, tx *sql.Tx) error {
		_, err := p.box.Enqueue(ctx, tx, m)
		return err
	})
}

// publish commits a transaction, and relays its messages to Kafka.
func (p *pipeline) publish(enqueue func(context.Context, *sql.Tx) error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), await.Patience)
	defer cancel()
	check(p.t, p.box.InTx(ctx, nil, enqueue))
	check(p.t, outboxtest.Drain(ctx, p.box, p.publisher))
}

// consume starts the consumer, which runs until the test ends.
func (p *pipeline) consume() {
	ended := make(chan error)
	go func() { ended <- p.consumer.Run(p.t.Context()) }()
	p.t.Cleanup(func() { check(p.t, <-ended) })
}

// awaitCustomers waits until the consumer's table has just these rows.
func (p *pipeline) awaitCustomers(want string) {
	p.t.Helper()
	const query = "SELECT string_agg(concat_ws(' ', id, name, plan), ', ' ORDER BY id) FROM customers"
	await.NoError(p.t, want, func(context.Context) error {
		var got sql.NullString
		check(p.t, p.consumer.Outbox().DB().QueryRowContext(p.t.Context(), query).Scan(&got))
		if got.String != want {
			return fmt.Errorf("the table has %q", got.String)
		}
		return nil
	})
}

// dead counts the consumer's dead messages.
func (p *pipeline) dead() int64 {
	stats, err := p.consumer.Outbox().Stats(p.t.Context())
	check(p.t, err)
	return stats.Dead
}

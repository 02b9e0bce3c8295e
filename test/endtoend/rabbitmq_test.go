package endtoend

import (
	"context"
	"errors"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/rabbittest"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// rabbitMQ takes seconds to start, so the tests share it and have a queue each.
var rabbitMQ *rabbittest.Server

// removeRabbitMQ runs after all tests.
func removeRabbitMQ() error {
	if rabbitMQ == nil {
		return nil
	}
	return rabbitMQ.Remove()
}

func launchRabbitMQ(t *testing.T) (server, string) {
	t.Helper()
	if rabbitMQ == nil {
		rabbitMQ = rabbittest.Launch(t, nil)
	}
	// An earlier test may have failed with the server down.
	if err := rabbitMQ.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return rabbitMQ, rabbitMQ.URL()
}

func dialRabbitMQ(url string) (*amqp.Connection, error) {
	return amqp.DialConfig(url, amqp.Config{Dial: amqp.DefaultDial(3 * time.Second)})
}

func prepareRabbitMQ(ctx context.Context, url, topic string) error {
	conn, err := dialRabbitMQ(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	// With a single active consumer, a successor first gets the unacknowledged messages.
	// Set a high delivery limit: without one, returned messages go to the back, and the
	// default of 20 would drop messages during a database outage.
	_, err = ch.QueueDeclare(topic, true, false, false, false, amqp.Table{
		amqp.QueueTypeArg: amqp.QueueTypeQuorum, "x-single-active-consumer": true, "x-delivery-limit": 1_000_000_000,
	})
	if err != nil {
		return err
	}
	// The server persists a quorum queue's name half a second after creating it, and does not signal when it has.
	backoff.Sleep(ctx, time.Second)
	return ctx.Err()
}

func publishRabbitMQ(url string) (relay.Publisher, error) {
	return rabbitmq.Connect(url, rabbitmq.Config{}, amqp.Config{})
}

type subscriptionRabbitMQ struct {
	conn       *amqp.Connection
	deliveries <-chan amqp.Delivery
}

func subscribeRabbitMQ(ctx context.Context, url, topic string) (_ subscription, err error) {
	conn, err := dialRabbitMQ(url)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = conn.Close()
		}
	}()
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	if err := ch.Qos(20, 0, false); err != nil {
		return nil, err
	}
	s := &subscriptionRabbitMQ{conn: conn}
	s.deliveries, err = ch.ConsumeWithContext(ctx, topic, "", false, false, false, false, nil)
	return s, err
}

func (s *subscriptionRabbitMQ) next(ctx context.Context) (received, error) {
	select {
	case <-ctx.Done():
		return received{}, ctx.Err()
	case d, open := <-s.deliveries:
		if !open {
			return received{}, errors.New("the channel is closed")
		}
		m, err := rabbitmq.Decode(&d)
		// Returning just one of several unacknowledged messages would reorder them.
		return received{m, func() error { return d.Ack(false) }, func() error { return errAgain }, false}, err
	}
}

func (s *subscriptionRabbitMQ) close() { _ = s.conn.Close() }

func sourceRabbitMQ(s spec) (receive.Source, error) {
	return rabbitmq.NewSource(s.URL, rabbitmq.SourceConfig{Queue: s.Topic}, amqp.Config{})
}

func litterRabbitMQ(ctx context.Context, url, topic string) error {
	conn, err := dialRabbitMQ(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		return err
	}
	confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", topic, true, false, amqp.Publishing{MessageId: "garbage", Body: garbage})
	if err == nil && !confirm.Wait() {
		err = errors.New("the broker refused it")
	}
	return err
}

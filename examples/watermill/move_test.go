package watermill

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"

	mill "github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/watermill/events"
)

var orders = []string{"order-1", "order-2", "order-3", "order-4", "Bestellung-ü", "注文"}

// marker is a payment that may arrive twice. Once Watermill delivers it, it has acknowledged the order's earlier ones.
const marker = 0

// testMove follows the guide. Each order's payments must arrive once and in order, whoever sends and handles them.
func testMove(t *testing.T, b broker) {
	l := newLedger(t)
	router := subscribe(t, b, l)
	sendWithWatermill(t, b.theirPublisher, 1, 2)
	l.expect(1, 2)
	sendWithOutbox(t, Through(&flaky{Publisher: b.theirPublisher}, b.kind), 3, 4, 5, marker)
	l.expect(3, 4, 5, marker)
	check(t, router.Close())
	check(t, b.theirSubscriber.Close())

	sendWithWatermill(t, twice{b.theirPublisher}, 6, 7)
	sendWithOutbox(t, Through(twice{b.theirPublisher}, b.kind), 8)
	sendWithOutbox(t, both(Through(b.theirPublisher, b.kind), b.ourPublisher), 9)
	sendWithOutbox(t, b.ourPublisher, 10, 11)
	c := newConsumer(t, b)
	consumer.Handle(c, events.Paid, func(ctx context.Context, _ *sql.Tx, paid events.OrderPaid) error {
		m := consumer.Message(ctx)
		if m.Key != paid.Order {
			t.Errorf("%v has the key %q", paid, m.Key)
		}
		if paid.Payment < 10 && m.Headers["_watermill_message_uuid"] == "" {
			t.Errorf("%v has lost Watermill's id", paid)
		}
		if paid.Payment != marker {
			l.record(paid)
		}
		return nil
	})
	start(t, c.Run)
	l.expect(6, 7, 8, 9, 10, 11)
}

// testPackedMetadata shows that without RedisFields, a message has its stream as its type, and no key.
func testPackedMetadata(t *testing.T, b broker) {
	l := newLedger(t)
	sendWithWatermill(t, b.theirPublisher, 1)
	c := newConsumer(t, b)
	consumer.Handle(c, outbox.Event[events.OrderPaid]{Type: topic}, func(ctx context.Context, _ *sql.Tx, paid events.OrderPaid) error {
		if key := consumer.Message(ctx).Key; key != "" {
			t.Errorf("%v has the key %q", paid, key)
		}
		l.record(paid)
		return nil
	})
	start(t, c.Run)
	l.expect(1)
}

// A ledger holds the handled payments by order.
type ledger struct {
	t        *testing.T
	payments map[string]chan int
}

func newLedger(t *testing.T) ledger {
	l := ledger{t, make(map[string]chan int)}
	for _, order := range orders {
		l.payments[order] = make(chan int, 100)
	}
	return l
}

func (l ledger) record(paid events.OrderPaid) { l.payments[paid.Order] <- paid.Payment }

// expect awaits each order's next payments.
func (l ledger) expect(payments ...int) {
	l.t.Helper()
	ctx := patient(l.t)
	for _, want := range each(payments) {
		select {
		case got := <-l.payments[want.Order]:
			if got != want.Payment {
				l.t.Fatalf("got payment %d, want %v", got, want)
			}
		case <-ctx.Done():
			l.t.Fatalf("%v did not arrive", want)
		}
	}
}

// each returns these payments for each order.
func each(payments []int) (all []events.OrderPaid) {
	for _, payment := range payments {
		for _, order := range orders {
			all = append(all, events.OrderPaid{Order: order, Payment: payment})
		}
	}
	return all
}

// sendWithWatermill publishes on an event bus, with ids that are no UUIDs.
func sendWithWatermill(t *testing.T, publisher message.Publisher, payments ...int) {
	bus, err := cqrs.NewEventBusWithConfig(publisher, cqrs.EventBusConfig{
		Marshaler:            cqrs.JSONMarshaler{NewUUID: mill.NewULID},
		GeneratePublishTopic: func(cqrs.GenerateEventPublishTopicParams) (string, error) { return topic, nil },
		OnPublish: func(p cqrs.OnEventSendParams) error {
			p.Message.Metadata.Set("key", p.Event.(events.OrderPaid).Order)
			return nil
		},
	})
	check(t, err)
	for _, paid := range each(payments) {
		check(t, bus.Publish(t.Context(), paid))
	}
}

func sendWithOutbox(t *testing.T, publisher relay.Publisher, payments ...int) {
	box := outboxtest.New(t, outbox.Config{})
	for _, paid := range each(payments) {
		check(t, box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := events.Paid.Enqueue(ctx, box, tx, paid.Order, paid)
			return err
		}))
	}
	check(t, outboxtest.Drain(patient(t), box, publisher))
}

// subscribe runs Watermill's event processor.
func subscribe(t *testing.T, b broker, l ledger) *message.Router {
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: await.Patience}, quiet)
	check(t, err)
	processor, err := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		Marshaler:              cqrs.JSONMarshaler{},
		GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return topic, nil },
		SubscriberConstructor: func(cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return b.theirSubscriber, nil
		},
	})
	check(t, err)
	check(t, processor.AddHandlers(cqrs.NewEventHandler(group, func(_ context.Context, paid *events.OrderPaid) error {
		l.record(*paid)
		return nil
	})))
	start(t, router.Run)
	await.True(t, "Watermill's router", router.IsRunning)
	return router
}

func newConsumer(t *testing.T, b broker) *consumer.Consumer {
	cfg := consumer.Config{Name: group, Source: b.ourSource, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	ConfigureConsumer(&cfg)
	cfg.Receive.BodyField = b.bodyField
	c, err := consumer.New(outboxtest.New(t, outbox.Config{}), cfg)
	check(t, err)
	return c
}

// flaky fails the first try of each key's first message.
type flaky struct {
	message.Publisher
	keys sync.Map
}

func (f *flaky) Publish(topic string, messages ...*message.Message) error {
	if _, seen := f.keys.LoadOrStore(messages[0].Metadata.Get("key"), true); !seen {
		return errors.New("the broker is down")
	}
	return f.Publisher.Publish(topic, messages...)
}

// both sends each message with two publishers, as a retry or a replay does when one has replaced the other.
func both(old, next relay.Publisher) relay.PublisherFunc {
	return func(ctx context.Context, messages []relay.Message) []error {
		if errs := old.Publish(ctx, messages); errors.Join(errs...) != nil {
			return errs
		}
		return next.Publish(ctx, messages)
	}
}

// twice publishes a duplicate of each message.
type twice struct{ message.Publisher }

func (p twice) Publish(topic string, messages ...*message.Message) error {
	return p.Publisher.Publish(topic, slices.Repeat(messages, 2)...)
}

package receive_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// inMemory returns an outbox with its own database in memory.
func inMemory(ctx context.Context, prefix string) *outbox.Outbox {
	db, err := sqlite.Open(":memory:")
	if err != nil {
		log.Fatal(err)
	}
	o, err := outbox.New(db, sqlite.New(), outbox.Config{Prefix: prefix})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := o.Migrate(ctx); err != nil {
		log.Fatal(err)
	}
	return o
}

// replaySource stands for a broker's source. It passes its deliveries once, and then calls stop.
type replaySource struct {
	deliveries []receive.Delivery
	stop       func()
}

func (s replaySource) Receive(ctx context.Context, sink receive.Sink) error {
	defer s.stop()
	return sink.Store(ctx, s.deliveries) // a real source acknowledges them after this
}

func (replaySource) String() string { return "an example" }

// Run stores a source's messages in an outbox, once each. A relay then passes them on.
func ExampleReceiver_Run() {
	ctx := context.Background()
	billing := inMemory(ctx, "billing")
	receiver, err := receive.New(billing, receive.Config{
		Plain:  true, // also accept messages that are not CloudEvents
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		log.Fatal(err)
	}

	receiving, stop := context.WithCancel(ctx)
	defer stop()
	order := receive.Delivery{Topic: "orders", Key: "order-42", ID: "17", Body: []byte(`{"cents":1999}`)}
	source := replaySource{deliveries: []receive.Delivery{order, order}, stop: stop} // the broker repeats it
	if err := receiver.Run(receiving, source); err != nil {
		log.Fatal(err)
	}

	stats, err := billing.Stats(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("stored:", stats.Ready)
	// Output: stored: 1
}

// A producer's relay can deliver straight into a consumer's outbox, without a broker.
func ExampleReceiver_Publish() {
	ctx := context.Background()
	orders, billing := inMemory(ctx, "outbox"), inMemory(ctx, "billing")
	err := orders.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := orders.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: "order-42", Type: "order.placed"})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	receiver, err := receive.New(billing, receive.Config{})
	if err != nil {
		log.Fatal(err)
	}
	r, err := relay.New(orders, receiver, relay.Config{UntilEmpty: true})
	if err != nil {
		log.Fatal(err)
	}
	if err := r.Run(ctx); err != nil {
		log.Fatal(err)
	}
	if err := receiver.Close(); err != nil {
		log.Fatal(err)
	}

	stats, err := billing.Stats(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("waiting for billing:", stats.Ready)
	// Output: waiting for billing: 1
}

// Verify says what has become of each message that a producer has published. Here, a restore has cost the consumer its message.
func ExampleVerify() {
	ctx := context.Background()
	orders, billing := inMemory(ctx, "outbox"), inMemory(ctx, "billing")
	err := orders.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := orders.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: "order-42", Type: "order.placed"})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	deliverAndLose(ctx, orders, billing)

	from := receive.Producer{Outbox: orders, Topics: []string{"orders"}}
	result, err := receive.Verify(ctx, from, billing, receive.VerifyOptions{
		Since: time.Now().Add(-time.Hour),
		Unhandled: func(m receive.Unhandled) error {
			_, err := fmt.Println(m.State, m.Type, m.Key)
			return err
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(result)
	if result.Verdict() != receive.AllHandled {
		fmt.Println(result.Reasons())
	}
	// Output:
	// missing order.placed order-42
	// 1 published: 0 handled, 0 ignored, 0 dead, 0 waiting, 1 missing
	// [messages that are missing, and need a catch-up: 1]
}

// deliverAndLose delivers straight into billing's outbox, and then empties that.
func deliverAndLose(ctx context.Context, orders, billing *outbox.Outbox) {
	receiver, err := receive.New(billing, receive.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(outboxtest.Drain(ctx, orders, receiver), receiver.Close()); err != nil {
		log.Fatal(err)
	}
	if _, err := billing.DB().ExecContext(ctx, "DELETE FROM billing; DELETE FROM billing_inbox"); err != nil {
		log.Fatal(err)
	}
}

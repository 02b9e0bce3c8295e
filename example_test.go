package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// shop opens an outbox and a business table in memory.
func shop(ctx context.Context) *outbox.Outbox {
	db, err := sqlite.Open(":memory:")
	if err != nil {
		log.Fatal(err)
	}
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := o.Migrate(ctx); err != nil {
		log.Fatal(err)
	}
	if _, err := db.ExecContext(ctx, "CREATE TABLE orders (id INTEGER PRIMARY KEY, state TEXT)"); err != nil {
		log.Fatal(err)
	}
	return o
}

// place enqueues one message for each key.
func place(ctx context.Context, o *outbox.Outbox, keys ...string) {
	err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		for _, key := range keys {
			if _, err := o.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: key, Type: "order.placed"}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}

// deliver runs a relay until it has published all it can.
func deliver(ctx context.Context, o *outbox.Outbox, publish func(m relay.Message) error) {
	publisher := relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
		errs := make([]error, len(messages))
		for i, m := range messages {
			errs[i] = publish(m)
		}
		return errs
	})
	r, err := relay.New(o, publisher, relay.Config{UntilEmpty: true, Workers: 1, PublishConcurrency: 1})
	if err != nil {
		log.Fatal(err)
	}
	if err := r.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

func ExampleNew() {
	ctx := context.Background()
	db, err := sqlite.Open(":memory:")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if err := o.Check(ctx); errors.Is(err, outbox.ErrNotReady) {
		fmt.Println("the tables are not there yet")
	}
	applied, err := o.Migrate(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("schema versions applied:", applied)
	fmt.Println("ready:", o.Check(ctx) == nil)
	// Output:
	// the tables are not there yet
	// schema versions applied: [1 2 3 4 5 6 7]
	// ready: true
}

// The business change and its message commit or roll back together.
func ExampleOutbox_Enqueue() {
	ctx := context.Background()
	o := shop(ctx)

	tx, err := o.DB().BeginTx(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer tx.Rollback() // after the commit it does nothing
	if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (42, 'placed')"); err != nil {
		log.Fatal(err)
	}
	ids, err := o.Enqueue(ctx, tx, outbox.Message{
		Topic:   "orders",
		Key:     "42", // messages of one order stay in order
		Type:    "order.placed",
		Payload: []byte(`{"order":42}`),
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		log.Fatal(err)
	}
	o.WakeKeys("42") // publish now, not at the next poll

	deliver(ctx, o, func(m relay.Message) error {
		fmt.Printf("%s %s to %s: %s\n", m.Type, m.Key, m.Topic, m.Payload)
		fmt.Println("the id Enqueue returned:", m.ID == ids[0])
		return nil
	})
	// Output:
	// order.placed 42 to orders: {"order":42}
	// the id Enqueue returned: true
}

// A message that breaks a limit is refused before anything is written.
func ExampleOutbox_Enqueue_invalid() {
	ctx := context.Background()
	o := shop(ctx)
	err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.Enqueue(ctx, tx, outbox.Message{Type: "order.placed"})
		return err
	})
	if invalid, ok := errors.AsType[*outbox.InvalidError](err); ok {
		fmt.Println(invalid.Field)
	}
	fmt.Println(err)
	// Output:
	// topic
	// enqueue: topic is empty: say where the message goes
}

// InTx begins, commits and wakes the relays; an error rolls everything back.
func ExampleOutbox_InTx() {
	ctx := context.Background()
	o := shop(ctx)
	for _, order := range []int{1, 2} {
		err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (?, 'placed')", order); err != nil {
				return err
			}
			if _, err := o.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: fmt.Sprint(order), Type: "order.placed"}); err != nil {
				return err
			}
			if order == 2 {
				return errors.New("the card was declined")
			}
			return nil
		})
		if err != nil {
			fmt.Printf("order %d: %v\n", order, err)
		}
	}
	deliver(ctx, o, func(m relay.Message) error {
		fmt.Printf("order %s: published\n", m.Key)
		return nil
	})
	// Output:
	// order 2: the card was declined
	// order 1: published
}

// A dead message blocks the newer messages of its key. Once the cause is fixed, an
// operator requeues it and the key resumes in order.
func ExampleOutbox_Requeue() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "order-1", "order-1", "order-2")

	known := false // whether the broker knows the topic
	publish := func(m relay.Message) error {
		if m.Key == "order-1" && !known {
			return relay.Permanent(errors.New("the broker does not know this topic"))
		}
		fmt.Println("published:", m.Key)
		return nil
	}
	deliver(ctx, o, publish)

	parked, err := o.Parked(ctx, outbox.Filter{}, 0, 100)
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range parked {
		fmt.Printf("parked: %s, %s, %q\n", m.Key.V, m.State, m.Reason)
	}

	known = true
	n, err := o.Requeue(ctx, outbox.Filter{Topic: "orders"}, 0)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("requeued:", n)
	deliver(ctx, o, publish)
	// Output:
	// published: order-2
	// parked: order-1, dead, "the broker does not know this topic"
	// parked: order-1, held, ""
	// requeued: 1
	// published: order-1
	// published: order-1
}

// Discard moves a message to the done table unpublished, which unblocks its key.
func ExampleOutbox_Discard() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "order-1", "order-1")
	calls := 0
	publish := func(m relay.Message) error {
		if calls++; calls == 1 {
			return relay.Permanent(errors.New("too large"))
		}
		fmt.Println("published:", m.Key)
		return nil
	}
	deliver(ctx, o, publish)
	n, err := o.Discard(ctx, outbox.Filter{Key: "order-1"}, 0)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("discarded:", n)
	deliver(ctx, o, publish)
	// Output:
	// discarded: 1
	// published: order-1
}

// Apply changes the messages that were selected, and none that came later.
func ExampleOperator_Apply() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "order-1", "order-2")
	selection, err := o.SelectDiscard(ctx, outbox.Filter{Topic: "orders", States: []string{outbox.Ready}}, 0)
	if err != nil {
		log.Fatal(err)
	}
	defer selection.Close()
	fmt.Println("selected:", selection.Len())

	place(ctx, o, "order-3") // while a person decides

	operator, err := o.As("on-call", "test orders")
	if err != nil {
		log.Fatal(err)
	}
	n, err := operator.Apply(ctx, selection)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("discarded:", n)
	// Output:
	// selected: 2
	// discarded: 2
}

// An undo leaves out a message once a newer one of its key has been delivered.
func ExampleOutbox_SelectUndo() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "order-1", "order-2")
	if _, err := o.Discard(ctx, outbox.Filter{States: []string{outbox.Ready}}, 0); err != nil {
		log.Fatal(err)
	}
	place(ctx, o, "order-1")
	deliver(ctx, o, func(relay.Message) error { return nil })

	selection, err := o.SelectUndo(ctx, outbox.Filter{Topic: "orders"}, outbox.UndoOptions{})
	if err != nil {
		log.Fatal(err)
	}
	defer selection.Close()
	fmt.Println("can return:", selection.Len())
	fmt.Println("keys that have gone on:", selection.Order().OvertakenKeys)
	// Output:
	// can return: 1
	// keys that have gone on: 1
}

// RequeueEdited corrects the payload of a dead message, and tries it again.
func ExampleOperator_RequeueEdited() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "order-1")
	publish := func(m relay.Message) error {
		if len(m.Payload) == 0 {
			return relay.Permanent(errors.New("no currency"))
		}
		fmt.Printf("published: %s, edits: %s\n", m.Payload, m.Headers[outbox.HeaderEdited])
		return nil
	}
	deliver(ctx, o, publish)
	dead, err := o.Parked(ctx, outbox.Filter{States: []string{outbox.Dead}}, 0, 1)
	if err != nil {
		log.Fatal(err)
	}

	operator, err := o.As("on-call", "the currency was missing")
	if err != nil {
		log.Fatal(err)
	}
	err = operator.RequeueEdited(ctx, outbox.Edit{ID: dead[0].ID, Payload: []byte(`{"currency":"EUR"}`)})
	if err != nil {
		log.Fatal(err)
	}
	deliver(ctx, o, publish)
	// Output: published: {"currency":"EUR"}, edits: 1
}

// Replay publishes messages again under the same ids, for example for a consumer that
// lost its data.
func ExampleOutbox_Replay() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "order-1", "order-2")
	publish := func(m relay.Message) error {
		fmt.Printf("published: %s, replay %d\n", m.Key, m.Replay)
		return nil
	}
	deliver(ctx, o, publish)
	n, err := o.Replay(ctx, outbox.Filter{Key: "order-1"}, 0)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("replayed:", n)
	deliver(ctx, o, publish)
	// Unordered output:
	// published: order-1, replay 0
	// published: order-2, replay 0
	// replayed: 1
	// published: order-1, replay 1
}

// Migrate creates the tables, and does nothing if they are current. A service that owns its
// tables can call it at every start.
func ExampleOutbox_Migrate() {
	ctx := context.Background()
	db, err := sqlite.Open(":memory:")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	for start := 1; start <= 2; start++ {
		applied, err := o.Migrate(ctx)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("start %d changed the schema: %t\n", start, len(applied) > 0)
	}
	// Output:
	// start 1 changed the schema: true
	// start 2 changed the schema: false
}

// A service that leaves migrations to another tool calls Check at its start. Here its
// configuration disagrees with the tables.
func ExampleOutbox_Check() {
	ctx := context.Background()
	db := shop(ctx).DB()
	o, err := outbox.New(db, sqlite.New(), outbox.Config{Lanes: 32})
	if err != nil {
		log.Fatal(err)
	}
	err = o.Check(ctx) // its text names each problem and the remedy
	fmt.Println("not ready:", errors.Is(err, outbox.ErrNotReady))
	// Output: not ready: true
}

// An Event ties a message type to the Go type of its payload.
func ExampleEvent() {
	type Order struct{ Cents int }
	orderPlaced := outbox.Event[Order]{Topic: "orders", Type: "order.placed"}

	ctx := context.Background()
	o := shop(ctx)
	err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := orderPlaced.Enqueue(ctx, o, tx, "order-42", Order{Cents: 1999})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	deliver(ctx, o, func(m relay.Message) error {
		order, err := orderPlaced.Decode(m.Payload)
		fmt.Printf("%s decodes to %+v\n", m.Payload, order)
		return err
	})
	// Output: {"Cents":1999} decodes to {Cents:1999}
}

// A message with a delay waits in the database. Until it is due, Cancel can take it back.
func ExampleOutbox_Cancel() {
	ctx := context.Background()
	o := shop(ctx)
	reminder := outbox.Message{
		ID:    uuid.New(), // store it with the order
		Topic: "orders", Type: "payment.overdue", Delay: 24 * time.Hour,
	}
	err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.Enqueue(ctx, tx, reminder)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	// The customer pays.
	err = o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		inTime, err := o.Cancel(ctx, tx, reminder.ID)
		fmt.Println("canceled:", inTime)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: canceled: true
}

// A message whose deadline has passed is recorded as expired, and is not published.
func ExampleMessage_deadline() {
	ctx := context.Background()
	o := shop(ctx)
	code := outbox.Message{ID: uuid.New(), Topic: "codes", Type: "login", Deadline: time.Now().Add(-time.Hour)}
	err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.Enqueue(ctx, tx, code)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	deliver(ctx, o, func(m relay.Message) error {
		fmt.Println("published:", m.Type)
		return nil
	})

	states, err := o.Find(ctx, code.ID)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(states[0].State)
	// Output: expired
}

// With revisions, the outbox numbers each key's messages without gaps, so that a consumer
// can detect a missing one.
func ExampleConfig_revisions() {
	ctx := context.Background()
	o, err := outbox.New(shop(ctx).DB(), sqlite.New(), outbox.Config{Revisions: true})
	if err != nil {
		log.Fatal(err)
	}
	place(ctx, o, "order-1", "order-2", "order-1")
	deliver(ctx, o, func(m relay.Message) error {
		fmt.Println(m.Key, "revision", m.Revision)
		return nil
	})
	// Unordered output:
	// order-1 revision 1
	// order-1 revision 2
	// order-2 revision 1
}

// Stats counts the messages by state. It needs no running relay.
func ExampleOutbox_Stats() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "order-1", "order-2")
	stats, err := o.Stats(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d ready, %d in retry, %d dead\n", stats.Ready, stats.Retry, stats.Dead)
	// Output: 2 ready, 0 in retry, 0 dead
}

// Purge deletes messages that have been done for some time. Relays do that by themselves
// after their retention.
func ExampleOutbox_Purge() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "order-1", "order-2")
	deliver(ctx, o, func(relay.Message) error { return nil })
	n, err := o.Purge(ctx, 72*time.Hour, 0)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("older than three days:", n)
	// Output: older than three days: 0
}

// Erase removes the content of a key's messages. It leaves those that are still to be
// delivered, so call it again if Left is above 0.
func ExampleOutbox_Erase() {
	ctx := context.Background()
	o := shop(ctx)
	place(ctx, o, "customer-7", "customer-7")
	deliver(ctx, o, func(relay.Message) error { return nil })
	place(ctx, o, "customer-7")

	erasure, err := o.Erase(ctx, "customer-7")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d erased, %d left\n", erasure.Erased, erasure.Left)
	// Output: 2 erased, 1 left
}

// A pause keeps a topic's messages in the database until an operator resumes it.
func ExampleOperator_Pause() {
	ctx := context.Background()
	o := shop(ctx)
	publish := func(m relay.Message) error {
		fmt.Println("published:", m.Key)
		return nil
	}
	operator, err := o.As("on-call", "the warehouse is closed") // who and why, for the audit
	if err != nil {
		log.Fatal(err)
	}
	orders := outbox.Scope{Topic: "orders"}

	if err := operator.Pause(ctx, orders, 0); err != nil {
		log.Fatal(err)
	}
	place(ctx, o, "order-1")
	deliver(ctx, o, publish)

	resumed, err := operator.Resume(ctx, orders)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("resumed:", resumed)
	deliver(ctx, o, publish)
	// Output:
	// resumed: true
	// published: order-1
}

// A pace limits how many of a topic's messages all relays together try in a second.
func ExampleOperator_Pace() {
	ctx := context.Background()
	o := shop(ctx)
	operator, err := o.As("on-call", "the partner's quota")
	if err != nil {
		log.Fatal(err)
	}
	if err := operator.Pace(ctx, outbox.Scope{Topic: "partner"}, 50); err != nil {
		log.Fatal(err)
	}
	controls, err := o.Controls(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, c := range controls {
		fmt.Println(c.Topic, "is limited to", c.Rate, "a second")
	}
	// Output: partner is limited to 50 a second
}

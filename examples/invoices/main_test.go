package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestProgramEnds(*testing.T) { main() }

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A world is what surrounds the service, and outlasts its restarts.
type world struct {
	t         *testing.T
	db        *sql.DB
	orders    shop
	customers outboxtest.Publisher
}

func newWorld(t *testing.T) *world {
	t.Helper()
	db, err := sqlite.Open(filepath.Join(t.TempDir(), "billing.db"))
	succeed(t, err)
	t.Cleanup(func() { succeed(t, db.Close()) })
	return &world{t: t, db: db, orders: make(shop, 10)}
}

// start runs the service until stop is called. It would panic if the mail shared a type with the invoice.
func (w *world) start(mail mailer) (stop func()) {
	s, err := newService(w.t.Context(), w.db, w.orders, mail)
	succeed(w.t, err)
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.run(ctx, &w.customers); err != nil {
			w.t.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	w.t.Cleanup(stop)
	return stop
}

func (w *world) count(from string) (n int) {
	succeed(w.t, w.db.QueryRowContext(w.t.Context(), "SELECT count(*) FROM "+from).Scan(&n))
	return n
}

func TestBrokenMailServerDelaysOnlyMails(t *testing.T) {
	w := newWorld(t)
	stop := w.start(func(context.Context, string, Order) error {
		return consumer.Unavailable(errors.New("connection refused"))
	})
	orders := map[string]Order{"eu": {ID: 1, Customer: "acme"}, "us": {ID: 2, Customer: "globex"}}
	for tenant, o := range orders {
		w.orders.announce(tenant, orderPlaced, o)
	}
	await.True(t, "both mails to wait for the mail server", func() bool { return w.count("billing_parked") == 2 })
	for tenant, o := range orders {
		w.orders.announce(tenant, orderPaid, o)
	}
	await.True(t, "order.paid to pass the mails", func() bool { return len(w.customers.Messages()) >= 4 })
	stop()

	// After a restart with a working mail server, the mails follow, and nothing else happens again.
	mails := make(chan string, 10)
	stop = w.start(func(ctx context.Context, _ string, o Order) error {
		mails <- fmt.Sprint(consumer.Message(ctx).Headers["tenant"], " ", o.Customer, " mail")
		return nil
	})
	await.True(t, "both mails", func() bool { return len(mails) >= 2 })
	stop()
	close(mails)

	var got []string
	for mail := range mails {
		got = append(got, mail)
	}
	slices.Sort(got)
	for _, m := range slices.Concat(w.customers.ByTopic("acme"), w.customers.ByTopic("globex")) {
		got = append(got, fmt.Sprint(m.Headers["tenant"], " ", m.Topic, " ", m.Type))
	}
	want := []string{
		"eu acme mail", "us globex mail",
		"eu acme invoice.created", "eu acme invoice.paid",
		"us globex invoice.created", "us globex invoice.paid",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the follow-ups and their tenants are\n%q, want\n%q", got, want)
	}
	if n := w.count("invoices WHERE paid"); n != 2 {
		t.Errorf("%d invoices are paid, want 2", n)
	}
}

func TestBatchGivesNoWrongTenant(t *testing.T) {
	for batch, want := range map[[2]string]string{{"eu", "eu"}: "eu", {"eu", "us"}: "", {"eu", ""}: "", {"", "us"}: ""} {
		box := outboxtest.New(t, outbox.Config{})
		c, err := consumer.New(box, consumer.Config{Name: "billing", Relay: relay.Config{UntilEmpty: true}})
		succeed(t, err)
		var got []string
		consumer.HandleBatch(c, orderPlaced, func(ctx context.Context, _ *sql.Tx, orders []Order) error {
			headers := make(map[string]string)
			passTenant(ctx, headers)
			got = append(got, fmt.Sprint(len(orders), " ", headers["tenant"]))
			return nil
		})
		succeed(t, box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			var messages []outbox.Message
			for _, tenant := range batch {
				m, err := orderPlaced.Message("order-1", Order{})
				succeed(t, err)
				if tenant != "" {
					m.Headers = map[string]string{"tenant": tenant}
				}
				messages = append(messages, m)
			}
			_, err := box.Enqueue(ctx, tx, messages...)
			return err
		}))
		succeed(t, c.Run(t.Context()))
		if !slices.Equal(got, []string{"2 " + want}) {
			t.Errorf("for %q, the batches' sizes and tenants are %q, want one of two with %q", batch, got, want)
		}
	}
}

// After a restore, a database that knows nothing of the first run handles the order again.
func TestMailAndWebhookKeepTheirIDsAfterARestore(t *testing.T) {
	orders := make(shop, 1)
	orders.announce("eu", orderPlaced, Order{ID: 1, Customer: "acme"})
	placed := <-orders
	run := func() (ids string) {
		w, mails := newWorld(t), make(chan string, 1)
		stop := w.start(func(_ context.Context, id string, _ Order) error {
			mails <- id
			return nil
		})
		defer stop()
		w.orders <- placed
		await.True(t, "the mail and the webhook", func() bool { return len(mails) == 1 && len(w.customers.Messages()) == 1 })
		return fmt.Sprint("mail ", <-mails, ", webhook ", w.customers.Messages()[0].ID)
	}
	if first, second := run(), run(); first != second {
		t.Errorf("the first run sent %s, and the second %s", first, second)
	}
}

// docs/consume/setups.md gives these numbers.
func TestServiceHasTwoOutboxes(t *testing.T) {
	w := newWorld(t)
	_, err := newService(t.Context(), w.db, w.orders, nil)
	succeed(t, err)
	for pattern, want := range map[string]int{"billing%": 12, "webhooks%": 12, "%": 25} {
		if n := w.count("sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%' AND name LIKE '" + pattern + "'"); n != want {
			t.Errorf("%d tables are like %s, want %d", n, pattern, want)
		}
	}
}

package webhook_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// A publisher and its receiver share a secret.
func Example() {
	const secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3"

	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		if err := webhook.Verify(r.Header, body, webhook.DefaultTolerance, secret); err != nil {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		m, err := webhook.Decode(r.Header, body)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		// A real receiver would use the inbox here, to drop duplicates by m.ID.
		fmt.Printf("%s %s: %s\n", m.Type, m.Key, m.Payload)
		w.WriteHeader(http.StatusNoContent)
	}))
	defer receiver.Close()

	publisher, err := webhook.New(receiver.URL+"/orders", webhook.Config{
		Source:  "/shop",
		Secrets: []string{secret},
		Allow:   []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, // this example's receiver is local
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer publisher.Close()

	// In a real program a relay makes this call: relay.New(o, publisher, relay.Config{}).
	for _, err := range publisher.Publish(context.Background(), []relay.Message{{Message: outbox.Message{
		ID: uuid.New(), Topic: "orders", Key: "42", Type: "order.placed", ContentType: "application/json", Payload: []byte(`{"total":7}`),
	}}}) {
		if err != nil {
			fmt.Println(err)
		}
	}
	// Output:
	// order.placed 42: {"total":7}
}

// Each topic goes to one of your own services. An outage of one host does not pause the others.
func ExampleNewHosts() {
	registered := map[string]string{"orders": "https://billing.example/orders"}
	publisher, err := webhook.NewHosts(func(topic string) string { return registered[topic] }, webhook.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer publisher.Close()
	fmt.Println(publisher.Destination("orders"))
	for _, err := range publisher.Publish(context.Background(), []relay.Message{{Message: outbox.Message{ID: uuid.New(), Topic: "returns", Type: "order.placed"}}}) {
		fmt.Println(relay.IsPermanent(err), err)
	}
	// Output:
	// billing.example
	// true webhook publisher: topic "returns": it has no endpoint: name one, or correct the topic, then requeue the message
}

// A service handles signed webhooks once each, in order per key.
func ExampleNewSource() { //nolint:testableexamples // it serves until the process ends
	ctx := context.Background()
	source, err := webhook.NewSource(webhook.SourceConfig{Secrets: strings.Fields(os.Getenv("WEBHOOK_SECRETS"))})
	if err != nil {
		log.Fatal(err)
	}
	db, err := sqlite.Open("billing.db")
	if err != nil {
		log.Fatal(err)
	}
	billing, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{Name: "billing", Source: source})
	if err != nil {
		log.Fatal(err)
	}
	type Order struct{ ID, Cents int }
	consumer.Handle(billing, outbox.Event[Order]{Type: "order.placed"}, func(ctx context.Context, tx *sql.Tx, order Order) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO invoices VALUES (?, ?)", order.ID, order.Cents)
		return err
	})

	server := &http.Server{Addr: "localhost:8080", Handler: source, ReadTimeout: time.Minute}
	go func() { log.Fatal(server.ListenAndServe()) }()
	if err := billing.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

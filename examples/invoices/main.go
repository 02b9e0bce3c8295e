// Command invoices is a billing service. For each order it writes an invoice, sends a mail and tells the customer.
//
//	go run ./examples/invoices
//
// service.go has what your service needs. shop.go plays the shop, and this file the mail server and the customer.
//
// The service has two outboxes. That of the consumer, "billing", holds the mail jobs beside the orders. Each type has
// its own retries and limits there, so a second consumer would only add tables. Webhooks need the other: nothing
// publishes a consumer's outbox, and they need a TTL that orders must not have. examples/webhooks has that TTL,
// and each customer's URL and secrets.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"

	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/sqlite"
)

func main() {
	seen := make(chan string, 10)
	mail := func(_ context.Context, _ string, o Order) error {
		seen <- fmt.Sprint("mail: the invoice for order ", o.ID)
		return nil
	}
	customer := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		seen <- "webhook: " + string(body)
	}))
	defer customer.Close()
	customers, err := webhook.NewHosts(func(topic string) string { return customer.URL + "/" + topic }, webhook.Config{
		Minimal: true,                                                  // customers see no keys, headers or counters
		Allow:   []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, // a real service allows no private address
	})
	check(err)

	ctx, stop := context.WithCancel(context.Background())
	db, err := sqlite.Open(":memory:")
	check(err)
	orders := make(shop, 2)
	s, err := newService(ctx, db, orders, mail)
	check(err)
	var running sync.WaitGroup
	running.Go(func() { check(s.run(ctx, customers)) })

	order := Order{ID: 42, Customer: "acme", Cents: 1999}
	orders.announce("eu", orderPlaced, order)
	orders.announce("eu", orderPaid, order)
	for range 3 { // a mail and two webhooks
		fmt.Println(<-seen)
	}
	stop()
	running.Wait()
	check(db.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

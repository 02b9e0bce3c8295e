// Command rebuild replaces the consumer billing by billing2 while customers keep ordering, as docs/consume/rebuilding.md
// describes. The producer has purged most of its messages by then. The warehouse reads the same topic, and notices nothing.
//
//	go run ./examples/rebuild
//	go run ./examples/rebuild -revisions
//
// Copy backfill.go into your producer, and begin your new consumer from billing2.go and mails.go. This file plays the
// operator, with the checks of verify.go, and shop.go plays the customers and the mail server. Each service has a temporary SQLite file.
package main

import (
	"context"
	"database/sql"
	"flag"
	"io"
	"log"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/sqlite"
)

func main() {
	revisions := flag.Bool("revisions", false, "number each order's messages, and let the consumers check the numbers")
	flag.Parse()
	dir, err := os.MkdirTemp("", "rebuild")
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()
	run(context.Background(), os.Stdout, dir, *revisions)
}

// run rebuilds billing, and prints what each step has shown.
func run(ctx context.Context, out io.Writer, dir string, revisions bool) {
	say := log.New(out, "", 0).Printf
	ordersDB, warehouseDB, oldDB, newDB := open(dir, "orders"), open(dir, "warehouse"), open(dir, "billing"), open(dir, "billing2") //nolint:contextcheck // Open does no I/O
	for _, db := range []*sql.DB{ordersDB, warehouseDB, oldDB, newDB} {
		defer func() { check(db.Close()) }()
	}
	orders, r := newOrders(ctx, ordersDB, revisions)
	shop := newShop(orders)
	warehouse := newWarehouse(ctx, warehouseDB, orders, revisions)
	billing := newBilling(ctx, oldDB, orders, revisions, shop.mail)
	stopRelay, stopWarehouse, stopBilling := start(ctx, r.Run), start(ctx, warehouse.Run), start(ctx, billing.Run)
	defer stopRelay()
	defer stopWarehouse()

	shop.makeHistory(ctx)
	say("billing has %d wrong invoices, and orders has purged their messages", len(differences(ctx, ordersDB, oldDB, "invoices")))
	stopCustomers := start(ctx, shop.serve)

	// 1. Start the new consumer.
	began := time.Now()
	billing2 := newBilling2(ctx, newDB, orders, revisions)
	stopBilling2 := start(ctx, billing2.Run)
	shop.awaitCustomers()

	// 2. Backfill.
	check(backfill(ctx, orders, ""))
	awaitEmpty(ctx, orders)

	// 3. Verify.
	verify(ctx, orders, billing2, began)
	compare(ctx, ordersDB, newDB, "invoices2")
	say("billing2 agrees with orders")

	// 4. Switch. Both consumers now send each mail, with one id.
	stopBilling2()
	billing2 = newBilling2(ctx, newDB, orders, revisions)
	sendMails(billing2, shop.mail)
	defer start(ctx, billing2.Run)()
	shop.awaitCustomers()

	// 5. Remove the old consumer, once it has sent the mails that the new one has left to it.
	verify(ctx, orders, billing, began)
	awaitEmpty(ctx, billing.Outbox())
	stopBilling()
	operator, err := orders.As("the example", "replaced by billing2")
	check(err)
	check(operator.RemoveSubscriber(ctx, "billing"))
	check(oldDB.Close())
	check(os.Remove(filepath.Join(dir, "billing.db")))
	say("billing is removed")

	shop.awaitCustomers()
	stopCustomers()
	awaitEmpty(ctx, orders)
	verify(ctx, orders, warehouse, began)
	verify(ctx, orders, billing2, began)
	awaitEmpty(ctx, billing2.Outbox())
	say("billing2 has %d wrong invoices", len(differences(ctx, ordersDB, newDB, "invoices2")))
	say("the warehouse has %d wrong parcels", len(differences(ctx, ordersDB, warehouseDB, "parcels")))
	say("%d orders got no mail, or several", shop.wronglyMailed())
}

// start runs a service until stop is called.
func start(ctx context.Context, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); ctx.Err() == nil {
			check(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func open(dir, service string) *sql.DB {
	db, err := sqlite.Open(filepath.Join(dir, service+".db"))
	check(err)
	return db
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Command subscribers is a shop with nothing but its three databases. Billing and the warehouse both need every order,
// and read it from the outbox of the service orders.
//
//	go run ./examples/subscribers -orders postgres://user@host/orders -billing mysql://user@host/billing -warehouse warehouse.db
//
// The flags default to ORDERS_DSN, BILLING_DSN and WAREHOUSE_DSN. A service without a DSN gets a temporary SQLite file.
//
// orders.go, billing.go and warehouse.go would be three programs. This file starts them, and plays a customer.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

func main() {
	orders := flag.String("orders", "", "the `DSN` of orders: postgres://… or a file")
	billing := flag.String("billing", "", "the `DSN` of billing: mysql://… or a file")
	warehouse := flag.String("warehouse", "", "the SQLite `file` of the warehouse")
	flag.Parse()
	dir, err := os.MkdirTemp("", "subscribers")
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()
	run(context.Background(), os.Stdout,
		cmp.Or(*orders, os.Getenv("ORDERS_DSN"), filepath.Join(dir, "orders.db")),
		cmp.Or(*billing, os.Getenv("BILLING_DSN"), filepath.Join(dir, "billing.db")),
		cmp.Or(*warehouse, os.Getenv("WAREHOUSE_DSN"), filepath.Join(dir, "warehouse.db")))
}

// run places an order, and prints what the subscribers have made of it.
func run(ctx context.Context, out io.Writer, ordersDSN, billingDSN, warehouseDSN string) {
	ordersDB, billingDB, warehouseDB := open(ordersDSN), open(billingDSN), open(warehouseDSN) //nolint:contextcheck // Open does no I/O
	defer func() { check(cmp.Or(ordersDB.Close(), billingDB.Close(), warehouseDB.Close())) }()
	orders, r := newOrders(ctx, ordersDB)
	billing := newBilling(ctx, billingDB, ordersDB)
	warehouse := newWarehouse(ctx, warehouseDB, ordersDB)

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	running.Go(func() { check(r.Run(ctx)) })
	running.Go(func() { check(billing.Run(ctx)) })
	running.Go(func() { check(warehouse.Run(ctx)) })

	order := Order{ID: rand.Text(), Item: "teapot", Cents: 700}
	check(place(ctx, orders, order))
	cents := poll(ctx, billingDB, "SELECT cents FROM invoices WHERE order_id = ?", order.ID)
	item := poll(ctx, warehouseDB, "SELECT item FROM parcels WHERE order_id = ?", order.ID)
	_, err := fmt.Fprintf(out, "billing charges %s cents\nthe warehouse packs a %s\n", cents, item)
	check(err)
}

// poll returns a query's value as soon as it has one.
func poll(ctx context.Context, db database, query, id string) (value string) {
	for {
		if err := db.QueryRowContext(ctx, query, id).Scan(&value); !errors.Is(err, sql.ErrNoRows) {
			check(err)
			return value
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// A database is a pool and its engine.
type database struct {
	*sql.DB
	Dialect dialect.Dialect
}

func open(dsn string) (db database) {
	var err error
	switch scheme, _, _ := strings.Cut(dsn, "://"); scheme {
	case "postgres", "postgresql":
		db.Dialect = postgres.New()
		db.DB, err = postgres.Open(dsn)
	case "mysql":
		db.Dialect = mysql.New()
		db.DB, err = mysql.Open(dsn)
	default:
		db.Dialect = sqlite.New()
		db.DB, err = sqlite.Open(dsn)
	}
	check(err)
	return db
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

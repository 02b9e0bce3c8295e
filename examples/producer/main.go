// Command producer holds the code of docs/produce/producing.md. It takes an order from placing to delivery, in
// one trace, and prints the events. Its database is producer.db in the current folder.
//
//	go run ./examples/producer
package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"log"
	"log/slog"
	"os"

	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/file"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/telemetry"
)

func main() {
	otel.SetTracerProvider(sdktrace.NewTracerProvider()) // a service adds its exporter
	stdout, err := file.NewStream(os.Stdout, file.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if err := run(context.Background(), "producer.db", stdout, slog.Default()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dsn string, publisher relay.Publisher, logger *slog.Logger) (err error) {
	db, err := sqlite.Open(dsn)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if _, err := db.ExecContext(ctx, schema); err != nil {
		return err
	}
	box, err := outbox.New(db, sqlite.New(), outbox.Config{Inject: telemetry.Config{}.Inject})
	if err != nil {
		return err
	}
	if _, err := box.Migrate(ctx); err != nil {
		return err
	}
	if err := sell(ctx, box, Order{ID: "order-" + rand.Text()[:8], Cents: 700}); err != nil {
		return err
	}

	observer, err := newObserver(box, logger) //nolint:contextcheck // metrics belong to no request
	if err != nil {
		return err
	}
	r, err := relay.New(box, publisher, relay.Config{Observer: observer, UntilEmpty: true})
	if err != nil {
		return err
	}
	return r.Run(ctx)
}

// sell stands for the requests that a service would get for one order.
func sell(ctx context.Context, box *outbox.Outbox, order Order) error {
	ctx, span := otel.Tracer("orders").Start(ctx, "sell")
	defer span.End()

	if err := place(ctx, box, order); err != nil {
		return err
	}
	err := box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		return remind(ctx, box, tx, order)
	})
	if err != nil {
		return err
	}
	if err := pay(ctx, box, order); err != nil {
		return err
	}
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		return announceCourier(ctx, box, tx, order)
	})
}

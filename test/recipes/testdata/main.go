// This program calls the function of a page that its argument names, until it is interrupted.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/postgres"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	db, err := postgres.Open(os.Getenv("OUTBOX_DSN"))
	check(err)
	switch f := functions[os.Args[1]].(type) {
	case func(context.Context, *outbox.Outbox) error:
		box, err := outbox.New(db, postgres.New(), outbox.Config{})
		check(err)
		check(f(ctx, box))
	case func(context.Context, *sql.DB) error:
		check(f(ctx, db))
	case func(context.Context, *sql.DB, *http.ServeMux) error:
		mux := http.NewServeMux()
		go func() { check(http.ListenAndServe(os.Getenv("LISTEN"), mux)) }()
		check(f(ctx, db, mux))
	default:
		log.Fatalf("cannot call a %T", f)
	}
}

func check(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

// Command consumer receives orders by webhook and adds each to a balance, once. See
// docs/consumers.md for its table and its relay.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/publish/webhook"
)

type billing struct {
	db *sql.DB
	in *inbox.Inbox
}

func (b *billing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	if err != nil {
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		return
	}
	secrets := strings.Fields(os.Getenv("OUTBOX_WEBHOOK_SECRETS"))
	if err := webhook.Verify(r.Header, body, 5*time.Minute, secrets...); err != nil {
		http.Error(w, "not from the relay", http.StatusUnauthorized)
		return
	}
	m, err := webhook.Decode(r.Header, body)
	if err != nil {
		http.Error(w, "not a message", http.StatusBadRequest)
		return
	}
	// Handle records the id and updates the balance in one transaction.
	_, err = b.in.Handle(r.Context(), b.db, "billing", m.ID.String(), func(ctx context.Context, tx *sql.Tx) error {
		var order struct{ Cents int64 }
		if err := json.Unmarshal(m.Payload, &order); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, "UPDATE balance SET cents = cents + $1", order.Cents)
		return err
	})
	if err != nil {
		log.Print(err)
		http.Error(w, "try again", http.StatusInternalServerError) // the inbox makes a redelivery safe
	}
}

func run(ctx context.Context, db *sql.DB) error {
	o, err := outbox.New(db, postgres.New(), outbox.Config{})
	if err != nil {
		return err
	}
	if _, err := o.Migrate(ctx); err != nil { // also creates the inbox
		return err
	}
	in, err := inbox.New(postgres.New(), inbox.Config{})
	if err != nil {
		return err
	}
	server := http.Server{Addr: "127.0.0.1:8081", Handler: &billing{db, in}, ReadTimeout: time.Minute}
	return server.ListenAndServe()
}

func main() {
	// Open limits the pool to 20 connections. With sql.Open, call db.SetMaxOpenConns.
	db, err := postgres.Open(os.Getenv("DSN"))
	if err != nil {
		log.Fatal(err)
	}
	if err := run(context.Background(), db); err != nil {
		log.Fatal(err)
	}
}

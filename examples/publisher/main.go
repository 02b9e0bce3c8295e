// Command publisher is the outline of a relay for a broker that has no publisher yet. Supply
// the broker's client to run it. See docs/internals/writing-a-publisher.md.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
)

var (
	errTooLarge = errors.New("message is too large")
	errFull     = errors.New("queue is full")
)

// client is the broker's client.
type client interface {
	// Send returns once the broker has stored the message durably.
	Send(ctx context.Context, id, topic, key string, body []byte) error
}

type publisher struct{ broker client }

// Publish returns one result for each message.
func (p publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	errs := make([]error, len(messages))
	for i, m := range messages {
		err := p.broker.Send(ctx, m.ID.String(), m.Topic, m.Key, m.Payload)
		switch {
		case errors.Is(err, errTooLarge):
			err = relay.Permanent(err)
		case errors.Is(err, errFull):
			err = relay.Backpressure(err)
		case errors.As(err, new(*net.OpError)):
			err = relay.Unavailable(err)
		}
		errs[i] = err
	}
	return errs
}

func run(ctx context.Context, db *sql.DB, broker client) error {
	o, err := outbox.New(db, postgres.New(), outbox.Config{})
	if err != nil {
		return err
	}
	r, err := relay.New(o, publisher{broker}, relay.Config{Observer: relay.NewLog(o, relay.LogConfig{})})
	if err != nil {
		return err
	}
	return r.Run(ctx)
}

func main() {
	db, err := postgres.Open(os.Getenv("DSN"))
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, db, nil); err != nil {
		log.Fatal(err)
	}
}

// Billing is a consumer that the tests build against a release. It handles the messages in OUTBOX_DSN, and exits.
// Its argument is the consumer's name.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

func main() {
	box, err := open(os.Getenv("OUTBOX_DSN"))
	if err != nil {
		log.Fatal(err)
	}
	c, err := consumer.New(box, consumer.Config{Name: os.Args[1], Relay: relay.Config{UntilEmpty: true}})
	if err != nil {
		log.Fatal(err)
	}
	consumer.Handle(c, outbox.Event[int]{Type: "y"}, func(context.Context, *sql.Tx, int) error { return nil })
	if err := c.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func open(dsn string) (*outbox.Outbox, error) {
	var (
		open func(string) (*sql.DB, error)
		d    dialect.Dialect
	)
	switch {
	case strings.HasPrefix(dsn, "sqlite:"):
		open, d = sqlite.Open, sqlite.New()
	case strings.HasPrefix(dsn, "postgres"):
		open, d = postgres.Open, postgres.New()
	default:
		open, d = mysql.Open, mysql.New()
	}
	db, err := open(strings.TrimPrefix(dsn, "sqlite:"))
	if err != nil {
		return nil, err
	}
	return outbox.New(db, d, outbox.Config{})
}

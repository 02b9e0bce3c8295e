// Command webhooks sends signed webhooks to 200 customers. One is slow, one is gone, and one imports
// thousands of orders. The others wait for none of them.
//
//	go run ./examples/webhooks
//
// service.go has what your service needs. customers.go plays the customers, who share a local host.
package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/sqlite"
)

func main() {
	c := newCustomers()
	host := httptest.NewServer(c)
	local := webhook.Config{Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}} // a real service allows no private address
	if err := run(context.Background(), c, host.URL, local, os.Stdout); err != nil {
		log.Fatal(err)
	}
	host.Close()
}

func run(ctx context.Context, c *customers, host string, cfg webhook.Config, w io.Writer) (err error) {
	db, err := sqlite.Open(":memory:")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	s, err := newService(ctx, db)
	if err != nil {
		return err
	}
	if err := s.giveUpAfter(ctx, maxFailedHours*time.Hour); err != nil {
		return err
	}
	for _, topic := range topics() {
		c.secrets[topic], err = s.register(ctx, topic, host+"/"+topic)
		if err != nil {
			return err
		}
		if err := s.placeOrders(ctx, topic, ordersOf(topic)); err != nil {
			return err
		}
	}
	if err := s.drain(ctx, cfg); err != nil {
		return err
	}
	var disabled string
	if err := db.QueryRowContext(ctx, "SELECT group_concat(topic) FROM endpoints WHERE NOT enabled").Scan(&disabled); err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%sdisabled: %s\n", c.report(), disabled)
	return err
}

func newService(ctx context.Context, db *sql.DB) (*service, error) {
	box, err := outbox.New(db, sqlite.New(), outbox.Config{Lanes: 2})
	if err != nil {
		return nil, err
	}
	if _, err := box.Migrate(ctx); err != nil {
		return nil, err
	}
	_, err = db.ExecContext(ctx, schema)
	return &service{db: db, box: box}, err
}

// register stores an endpoint, and returns the secret for its customer.
func (s *service) register(ctx context.Context, topic, url string) (string, error) {
	secret := "whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text()))
	_, err := s.db.ExecContext(ctx, "INSERT INTO endpoints (topic, url, secrets) VALUES (?, ?, ?)", topic, url, secret)
	return secret, err
}

// placeOrders enqueues two messages for each of n orders. A key includes the topic, so that customers share none.
func (s *service) placeOrders(ctx context.Context, topic string, n int) error {
	var messages []outbox.Message
	for order := range n {
		payload := fmt.Appendf(nil, `{"order":%d}`, order)
		for _, step := range steps() {
			messages = append(messages, outbox.Message{Topic: topic, Key: fmt.Sprint(topic, "/", order), Type: step, Payload: payload})
		}
	}
	return s.box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := s.box.Enqueue(ctx, tx, messages...)
		return err
	})
}

// drain runs the service until no message is left, not even a dead one.
func (s *service) drain(ctx context.Context, cfg webhook.Config) error {
	defer s.disableDeparted(ctx) // for the relay's last events
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	running.Go(func() { stop(s.deliver(ctx, cfg)) })
	for {
		time.Sleep(time.Second)
		n, err := s.box.Stats(ctx)
		if err != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		s.disableDeparted(ctx)
		if n.Ready+n.Retry+n.Shelved+n.Held+n.Dead == 0 {
			return nil
		}
	}
}

// Package uitest builds the outboxes and pages that the tests of package ui share with the
// browser's tests.
package uitest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/ui"
)

// Token is the password of the tests' pages.
const Token = "a-token-of-24-characters" //nolint:gosec // it is only a test password

// NewBox returns an outbox in a new file.
func NewBox(t *testing.T, lanes int) *outbox.Outbox {
	t.Helper()
	db, err := sqlite.Open(filepath.Join(t.TempDir(), "o.db") + "?_busy_timeout=600000") // some tests hold the write lock over many requests
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	box, err := outbox.New(db, sqlite.New(), outbox.Config{Lanes: lanes})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := box.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return box
}

// Put enqueues messages and returns their ids.
func Put(t *testing.T, box *outbox.Outbox, messages ...outbox.Message) []uuid.UUID {
	t.Helper()
	tx, err := box.DB().BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback() }()
	ids, err := box.Enqueue(t.Context(), tx, messages...)
	if err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	return ids
}

// Answers adapts a function to a publisher.
type Answers func(relay.Message) error

// Publish implements [relay.Publisher].
func (a Answers) Publish(_ context.Context, messages []relay.Message) []error {
	errs := make([]error, len(messages))
	for i, m := range messages {
		errs[i] = a(m)
	}
	return errs
}

// Drain runs a relay until nothing is ready or due.
func Drain(t *testing.T, box *outbox.Outbox, answer Answers) {
	t.Helper()
	const distant = 10_000 * time.Hour // each retry delay is random, between zero and this limit
	r, err := relay.New(box, answer, relay.Config{UntilEmpty: true, RetryMin: distant, RetryMax: distant})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Refuse returns a publisher that fails every message permanently.
func Refuse(reason string) Answers {
	return func(relay.Message) error { return relay.Permanent(errors.New(reason)) }
}

// Fill fills an outbox with a realistic mix of messages.
func Fill(t *testing.T, box *outbox.Outbox) {
	t.Helper()
	message := func(topic, key, kind string, n int) outbox.Message {
		payload, err := json.Marshal(map[string]any{"order": n, "customer": fmt.Sprintf("c-%04d", n%977), "total": fmt.Sprintf("%d.%02d", 12+n%80, n%100), "currency": "EUR", "lines": []map[string]any{{"sku": fmt.Sprintf("SKU-%05d", n*37%99991), "quantity": 1 + n%4}}})
		if err != nil {
			t.Fatal(err)
		}
		return outbox.Message{
			Topic: topic, Key: key, Type: kind, Payload: payload, Revision: int64(1 + n%5),
			Headers: map[string]string{"traceparent": fmt.Sprintf("00-4bf92f3577b34da6a3ce929d0e0e%04x-00f067aa0ba902b7-01", n), "tenant": "eu-west"},
		}
	}
	var all []outbox.Message
	for n := range 240 {
		all = append(all, message("shop.orders", fmt.Sprintf("order-%d", 48210+n%90), "order.placed", n))
	}
	for n := range 60 {
		all = append(all, message("shop.payments", fmt.Sprintf("payment-%d", 9120+n%21), "payment.captured", n))
	}
	for n := range 30 {
		all = append(all, message("shop.shipments", fmt.Sprintf("parcel-%d", 771200+n), "parcel.label_requested", n))
	}
	for n := range 9 {
		m := message("shop.reminders", fmt.Sprintf("cart-%d", 5510+n), "cart.abandoned", n)
		m.Delay = time.Duration(20+11*n) * time.Minute
		all = append(all, m)
	}
	Put(t, box, all...)
	Drain(t, box, func(m relay.Message) error {
		switch n := len(m.Key) + int(m.Key[len(m.Key)-1]); {
		case m.Topic == "shop.payments" && n%5 == 0:
			return relay.Permanent(fmt.Errorf("publish to shop.payments: 422: schema payment/%d rejects the event: required property \"iban\" is missing", 7))
		case m.Topic == "shop.shipments" && n%3 == 0:
			return fmt.Errorf("publish to shop.shipments: 429 Too Many Requests: retry after %ds", 30+n%9)
		case m.Topic == "shop.orders" && m.Key == "order-48223":
			return relay.Permanent(errors.New("message of 1,204,311 bytes is larger than the stream's max_msg_size of 1,048,576"))
		}
		return nil
	})
	var ready []outbox.Message
	for n := range 38 {
		ready = append(ready, message("shop.orders", fmt.Sprintf("order-%d", 48400+n), "order.placed", 300+n))
	}
	Put(t, box, ready...)
}

// NewPage returns the page of an outbox. Like [NewShop], it needs no login in cfg.
func NewPage(t *testing.T, box *outbox.Outbox, cfg ui.Config) *ui.Page {
	t.Helper()
	cfg.ExternalLogin = true
	page, err := ui.New(box, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return page
}

// NewShop returns a page that sees later changes to the elements of members.
func NewShop(t *testing.T, cfg ui.Config, members ...ui.Member) *ui.Shop {
	t.Helper()
	cfg.ExternalLogin = true
	page, err := ui.NewShop(func(context.Context) []ui.Member { return members }, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return page
}

// StuckBox returns an outbox with one dead message.
func StuckBox(t *testing.T) (*outbox.Outbox, uuid.UUID) {
	t.Helper()
	box := NewBox(t, 2)
	ids := Put(t, box, outbox.Message{Topic: "orders", Type: "placed"})
	Drain(t, box, Refuse("no <b>such</b> queue"))
	return box, ids[0]
}

// Kill adds a dead message of the topic "orders" for each reason, and returns their ids. The reason is also the payload.
func Kill(t *testing.T, box *outbox.Outbox, reasons ...string) []uuid.UUID {
	t.Helper()
	var all []outbox.Message
	for _, reason := range reasons {
		all = append(all, outbox.Message{Topic: "orders", Type: "placed", Payload: []byte(reason)})
	}
	ids := Put(t, box, all...)
	Drain(t, box, func(m relay.Message) error { return relay.Permanent(errors.New(string(m.Payload))) })
	return ids
}

// Deliver runs a relay that accepts all messages, and returns their payloads, sorted.
func Deliver(t *testing.T, box *outbox.Outbox) (payloads []string) {
	t.Helper()
	var mu sync.Mutex
	Drain(t, box, func(m relay.Message) error {
		mu.Lock()
		defer mu.Unlock()
		payloads = append(payloads, string(m.Payload))
		return nil
	})
	slices.Sort(payloads)
	return payloads
}

// Secret is the payload and a header of the messages of [Publish].
const Secret = "DE02120300000000202051"

// Publish publishes n orders, and then a payment that has failed once with the given reason.
func Publish(t *testing.T, box *outbox.Outbox, n int, reason string) {
	t.Helper()
	m := outbox.Message{Topic: "orders", Key: "order-42", Type: "placed", Payload: []byte(Secret), Headers: map[string]string{"iban": Secret}}
	Put(t, box, slices.Repeat([]outbox.Message{m}, n)...)
	Deliver(t, box)
	m.Topic, m.Type = "payments", "taken"
	Put(t, box, m)
	Drain(t, box, Refuse(reason))
	if _, err := box.Requeue(t.Context(), outbox.Filter{All: true}, 0); err != nil {
		t.Fatal(err)
	}
	Deliver(t, box)
}

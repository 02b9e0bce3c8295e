package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// A host answers the requests for all customers' URLs, in place of a network.
type host http.HandlerFunc

func (h host) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	time.Sleep(10 * time.Millisecond)
	answer := httptest.NewRecorder()
	h(answer, r)
	return answer.Result(), nil
}

// relay returns a relay that posts each topic to a URL of its own.
func (h host) relay(box *outbox.Outbox, cfg relay.Config) *relay.Relay {
	endpoint := func(topic string) string { return "https://hooks.example/" + topic }
	hooks := must(webhook.NewHosts(endpoint, webhook.Config{Transport: h}))
	return must(relay.New(box, hooks, cfg))
}

func askForDelay(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "900")
	w.WriteHeader(http.StatusTooManyRequests)
}

// notify enqueues a message for each customer from first to last, ten in a second, and gives the relay time for them.
func notify(ctx context.Context, box *outbox.Outbox, first, last int) {
	for n := first; n <= last; n++ {
		customer := fmt.Sprint("customer", n)
		check(box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := box.Enqueue(ctx, tx, outbox.Message{Topic: customer, Key: customer, Type: "notified"})
			return err
		}))
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(5 * time.Second)
}

// quotaUsedUp posts to a host that asks for a delay at every URL.
func quotaUsedUp(ctx context.Context, box *outbox.Outbox) {
	const customers = 60
	var requests atomic.Int64
	h := host(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		askForDelay(w)
	})
	defer start(ctx, h.relay(box, relay.Config{}).Run)()
	notify(ctx, box, 1, customers)
	n := requests.Load()
	report("a host without quota gets few requests", 0 < n && n <= customers/4)
}

// lastingRefusal runs a scheduled job whose only customer always answers 429, without Retry-After.
func lastingRefusal(ctx context.Context, box *outbox.Outbox) {
	h := host(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) })
	notify(ctx, box, 1, 1)
	job, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	check(h.relay(box, relay.Config{UntilEmpty: true, MaxAttempts: 1}).Run(job))
	report("a lasting 429 ends the job", job.Err() == nil)
	report("a lasting 429 leaves dead letters", must(box.Stats(ctx)).Dead)
}

// oneLimitedURL posts to a host that asks for a delay only at the first customer's URL.
func oneLimitedURL(ctx context.Context, box *outbox.Outbox) {
	var limited, others atomic.Int64
	h := host(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/customer1" {
			others.Add(1)
			return
		}
		limited.Add(1)
		askForDelay(w)
	})
	defer start(ctx, h.relay(box, relay.Config{}).Run)()
	notify(ctx, box, 1, 1)
	notify(ctx, box, 2, 10)
	report("requests to a limited URL", limited.Load())
	report("requests to its host's other URLs", others.Load())
}

// lookedUp posts with NewLookup and default settings.
func lookedUp(ctx context.Context, box *outbox.Outbox) {
	lookup := func(_ context.Context, topic string) (webhook.Endpoint, error) {
		return webhook.Endpoint{URL: "https://hooks.example/" + topic}, nil
	}
	_, err := webhook.NewLookup(lookup, webhook.Config{PlainHeaders: []string{"tenant"}})
	report("a lookup accepts plain headers", err == nil)

	h := host(func(_ http.ResponseWriter, r *http.Request) {
		m := must(webhook.Decode(r.Header, must(io.ReadAll(r.Body))))
		report("a lookup's endpoint gets the type", m.Type)
		report("a lookup's endpoint gets the key", m.HasKey())
	})
	notify(ctx, box, 1, 1)
	hooks := must(webhook.NewLookup(lookup, webhook.Config{Transport: h}))
	check(must(relay.New(box, hooks, relay.Config{UntilEmpty: true})).Run(ctx))
}

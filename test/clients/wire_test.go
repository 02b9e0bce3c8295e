//go:build unix

package clients

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A wire is a Kafka record or an HTTP request, as the programs take and print it.
type wire struct {
	Topic     string            `json:"topic"`
	Partition int               `json:"partition"`
	Key       []byte            `json:"key"`
	Headers   map[string]string `json:"headers"`
	Body      []byte            `json:"body"`
}

// with returns the program with a value in JSON as its input.
func (p program) with(t *testing.T, input any) program {
	t.Helper()
	text, err := json.Marshal(input)
	check(t, err)
	p.Stdin = string(text)
	return p
}

// list runs a program that prints a JSON array.
func list[T any](t *testing.T, p program, args ...string) (all []T) {
	t.Helper()
	check(t, json.Unmarshal([]byte(p.run(t, args...)), &all))
	return all
}

// everyByte is a payload that is no text.
var everyByte = func() (all []byte) {
	for b := range 256 {
		all = append(all, byte(b))
	}
	return all
}()

var created = time.Date(2026, 1, 31, 15, 4, 5, 123_456_000, time.UTC)

// publish completes the messages as a relay would, and publishes them in one call.
func publish(t *testing.T, p relay.Publisher, topic string, messages ...outbox.Message) ([]relay.Message, error) {
	all := make([]relay.Message, len(messages))
	for i, m := range messages {
		m.ID, m.Topic, m.Type = uuid.New(), topic, "order.placed"
		all[i] = relay.Message{Message: m, Seq: int64(i + 1), Lane: 3, Epoch: 1 << 40, Attempt: 1, CreatedAt: created}
	}
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	return all, errors.Join(p.Publish(ctx, all)...)
}

// post publishes messages as webhooks, and returns them with their requests.
func post(t *testing.T, cfg webhook.Config, messages ...outbox.Message) (sent []relay.Message, requests []wire) {
	t.Helper()
	arrived := make(chan wire, len(messages))
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		request := wire{Headers: make(map[string]string)}
		for name := range r.Header {
			request.Headers[name] = r.Header.Get(name)
		}
		request.Body, _ = io.ReadAll(r.Body) // a short body fails the comparison
		arrived <- request
	}))
	defer server.Close()
	cfg.Allow = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	p, err := webhook.New(server.URL, cfg)
	check(t, err)
	sent, err = publish(t, p, "orders", messages...)
	check(t, err)
	for range sent {
		requests = append(requests, <-arrived)
	}
	return sent, requests
}

// serve hands a request to a source as soon as it is ready, and returns the status.
func serve(t *testing.T, source *webhook.Source, request wire) (status int) {
	t.Helper()
	await.True(t, "the source to be ready", func() bool {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", bytes.NewReader(request.Body)), httptest.NewRecorder()
		for name, value := range request.Headers {
			r.Header.Set(name, value)
		}
		source.ServeHTTP(w, r)
		status = w.Code
		return status != http.StatusServiceUnavailable
	})
	return status
}

// receiving runs a receiver until the test ends. The result awaits n messages, and returns all that are stored by then.
func receiving(t *testing.T, source receive.Source, cfg receive.Config) func(n int) []relay.Message {
	t.Helper()
	box := outboxtest.New(t, outbox.Config{})
	cfg.Name = strings.ToLower(rand.Text()) // a group of its own
	r, err := receive.New(box, cfg)
	check(t, err)
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(t.Context(), source); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	return func(n int) []relay.Message {
		t.Helper()
		var handler outboxtest.Publisher
		await.True(t, "the messages to be stored", func() bool {
			check(t, outboxtest.Drain(t.Context(), box, &handler))
			dead, err := box.Parked(t.Context(), outbox.Filter{}, 0, 1)
			if check(t, err); len(dead) > 0 {
				t.Fatalf("a message was not decoded: %+v", dead[0])
			}
			return len(handler.Messages()) >= n
		})
		return handler.Messages()
	}
}

package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// docs/deliver/customer-webhooks.md quotes this function.
func signedOurWay(url, secret string) webhook.Endpoint {
	return webhook.Endpoint{URL: url, Sign: func(header http.Header, body []byte) error {
		if secret == "" {
			return errors.New("no secret")
		}
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write(body)
		header.Set("X-Shop-Signature", "sha256="+hex.EncodeToString(mac.Sum(nil)))
		return nil
	}}
}

func TestNothingIsSentWithoutASecret(t *testing.T) {
	s := openService(t)
	_, err := s.db.ExecContext(t.Context(), `INSERT INTO endpoints (topic, url, secrets)
		VALUES ('empty', 'http://customers.invalid', ''), ('blank', 'http://customers.invalid', ' ')`)
	succeed(t, err)
	ourWay := func(context.Context, string) (webhook.Endpoint, error) {
		return signedOurWay("http://customers.invalid", ""), nil
	}
	for topic, lookup := range map[string]func(context.Context, string) (webhook.Endpoint, error){"empty": s.lookup, "blank": s.lookup, "own": ourWay} {
		hooks, err := webhook.NewLookup(lookup, webhook.Config{Transport: direct(func(http.ResponseWriter, *http.Request) {
			t.Errorf("%s: a request was sent", topic)
		})})
		succeed(t, err)
		err = hooks.Publish(t.Context(), []relay.Message{{Topic: topic, Type: "order.placed"}})[0]
		if !relay.IsBackpressure(err) || !strings.Contains(err.Error(), "no secret") {
			t.Errorf("%s: got %v, want the topic to wait for a secret", topic, err)
		}
		succeed(t, hooks.Close())
	}
}

func TestOwnSignature(t *testing.T) {
	secrets := map[string]string{"acme": "correct horse", "globex": "battery staple"}
	requests := make(chan string, 10)
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		topic := strings.TrimPrefix(r.URL.Path, "/")
		body, _ := io.ReadAll(r.Body)
		mac := hmac.New(sha256.New, []byte(secrets[topic]))
		mac.Write(body)
		if r.Header.Get("X-Shop-Signature") != fmt.Sprintf("sha256=%x", mac.Sum(nil)) {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		requests <- topic + " " + string(body)
	}))
	defer host.Close()
	lookup := func(_ context.Context, topic string) (webhook.Endpoint, error) {
		return signedOurWay(host.URL+"/"+topic, secrets[topic]), nil
	}

	t.Run("each customer verifies its own", func(t *testing.T) {
		db, err := sqlite.Open(":memory:")
		succeed(t, err)
		defer db.Close()
		s, err := newService(t.Context(), db)
		succeed(t, err)
		hooks, err := webhook.NewLookup(lookup, webhook.Config{Mode: webhook.Binary, Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}})
		succeed(t, err)
		defer hooks.Close()
		for topic := range secrets {
			succeed(t, s.placeOrders(t.Context(), topic, 1))
			succeed(t, outboxtest.Drain(t.Context(), s.box, hooks))
			if len(requests) != len(steps()) {
				t.Fatalf("%s accepted %d requests, want %d", topic, len(requests), len(steps()))
			}
			for range steps() {
				if got, want := <-requests, topic+` {"order":0}`; got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		}
	})

	t.Run("a private address is refused", func(t *testing.T) {
		hooks, err := webhook.NewLookup(lookup, webhook.Config{Mode: webhook.Binary})
		succeed(t, err)
		defer hooks.Close()
		err = hooks.Publish(t.Context(), []relay.Message{{Message: outbox.Message{Topic: "acme", Type: "order.placed"}}})[0]
		if len(requests) > 0 || !strings.Contains(fmt.Sprint(err), "not on the public internet") {
			t.Errorf("got %d requests and %v, want none and a refusal", len(requests), err)
		}
	})
}

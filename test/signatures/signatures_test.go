// Package signatures_test checks webhooks' signatures against the reference library of Standard Webhooks.
package signatures_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	reference "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func secret(kind string, n byte) string {
	return kind + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{n}, 32))
}

// signer returns the library's signer for secret("whsk_", n).
func signer(t *testing.T, n byte) *reference.WebhookAsymmetricSigner {
	t.Helper()
	s, err := reference.NewWebhookAsymmetricSigner(secret("whsk_", n))
	check(t, err)
	return s
}

type request struct {
	header http.Header
	body   []byte
}

// A constructor returns a publisher to url, which signs for the endpoint "acme".
type constructor func(url string, cfg webhook.Config) (relay.Publisher, error)

var constructors = map[string]constructor{
	"New": func(url string, cfg webhook.Config) (relay.Publisher, error) {
		cfg.EndpointID = "acme"
		return webhook.New(url, cfg)
	},
	"NewHosts": func(url string, cfg webhook.Config) (relay.Publisher, error) {
		cfg.EndpointID = "acme"
		return webhook.NewHosts(func(string) string { return url }, cfg)
	},
	"NewLookup with the publisher's id": func(url string, cfg webhook.Config) (relay.Publisher, error) {
		cfg.EndpointID = "acme"
		e := webhook.Endpoint{URL: url, Secrets: cfg.Secrets}
		cfg.Secrets = nil
		return webhook.NewLookup(func(context.Context, string) (webhook.Endpoint, error) { return e, nil }, cfg)
	},
	"NewLookup with the endpoint's id": func(url string, cfg webhook.Config) (relay.Publisher, error) {
		cfg.EndpointID = "globex"
		e := webhook.Endpoint{URL: url, ID: "acme"}
		return webhook.NewLookup(func(context.Context, string) (webhook.Endpoint, error) { return e, nil }, cfg)
	},
}

// post returns the request of one message.
func post(t *testing.T, open constructor, cfg webhook.Config) request {
	t.Helper()
	arrived := make(chan request, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short body fails the verification
		arrived <- request{r.Header.Clone(), body}
	}))
	defer server.Close()
	cfg.Allow = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	p, err := open(server.URL, cfg)
	check(t, err)
	m := suite.Message("orders", "42")
	m.ContentType, m.Payload, m.Replay = "application/octet-stream", []byte("a.b\x00\xff"), 1
	check(t, p.Publish(t.Context(), []relay.Message{m})[0])
	return <-arrived
}

// As during a rotation, each request has the signatures of several keys.
func TestLibraryVerifiesOurs(t *testing.T) {
	secrets := []string{secret("whsk_", 1), secret("whsec_", 2), secret("whsk_", 3)}
	for name, open := range constructors {
		t.Run(name, func(t *testing.T) {
			for _, mode := range []webhook.Mode{webhook.Structured, webhook.Binary} {
				r := post(t, open, webhook.Config{Mode: mode, Secrets: secrets})
				for _, c := range []struct {
					id   string
					key  byte
					want bool
				}{{"acme", 1, true}, {"acme", 3, true}, {"acme", 4, false}, {"globex", 1, false}} {
					v, err := reference.NewWebhookAsymmetric(c.id, []string{signer(t, c.key).PublicKey()})
					check(t, err)
					if err := v.Verify(r.body, r.header); (err == nil) != c.want {
						t.Errorf("mode %d, %+v: got %v", mode, c, err)
					}
				}
				shared, err := reference.NewWebhook(secrets[1])
				check(t, err)
				check(t, shared.Verify(r.body, r.header))
				check(t, webhook.Verify(r.header, r.body, 0, signer(t, 1).PublicKey())) // v1a stays
			}
		})
	}
}

// receiver runs a source, and returns a function that hands it a request and returns the status.
func receiver(t *testing.T, cfg webhook.SourceConfig) func(request) int {
	t.Helper()
	cfg.Logger = slog.New(slog.DiscardHandler)
	source, err := webhook.NewSource(cfg)
	check(t, err)
	r, err := receive.New(outboxtest.New(t, outbox.Config{}), receive.Config{Name: "billing", Plain: true, Logger: cfg.Logger})
	check(t, err)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := r.Run(t.Context(), source); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { <-ended })
	return func(sent request) (status int) {
		await.True(t, "the source to be ready", func() bool {
			r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", bytes.NewReader(sent.body)), httptest.NewRecorder()
			r.Header = sent.header
			source.ServeHTTP(w, r)
			status = w.Code
			return status != http.StatusServiceUnavailable
		})
		return status
	}
}

func TestSourceVerifiesTheLibrarys(t *testing.T) {
	serve := receiver(t, webhook.SourceConfig{EndpointID: "acme", Secrets: []string{signer(t, 1).PublicKey(), secret("whsec_", 2)}})
	body, now := []byte(`{"cents":700}`), time.Now()
	signed := func(signature string, err error) request {
		check(t, err)
		h := http.Header{}
		h.Set(reference.HeaderWebhookID, "msg_1")
		h.Set(reference.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
		h.Set(reference.HeaderWebhookSignature, signature)
		return request{h, body}
	}
	shared, err := reference.NewWebhook(secret("whsec_", 2))
	check(t, err)
	for name, c := range map[string]struct {
		request
		want int
	}{
		"v2a":              {signed(signer(t, 1).Sign("acme", "msg_1", now, body)), http.StatusNoContent},
		"HMAC":             {signed(shared.Sign("msg_1", now, body)), http.StatusNoContent},
		"another endpoint": {signed(signer(t, 1).Sign("globex", "msg_1", now, body)), http.StatusUnauthorized},
		"another key":      {signed(signer(t, 3).Sign("acme", "msg_1", now, body)), http.StatusUnauthorized},
		"another id":       {signed(signer(t, 1).Sign("acme", "msg_2", now, body)), http.StatusUnauthorized},
		"another time":     {signed(signer(t, 1).Sign("acme", "msg_1", now.Add(time.Second), body)), http.StatusUnauthorized},
		"another body":     {signed(signer(t, 1).Sign("acme", "msg_1", now, body[1:])), http.StatusUnauthorized},
	} {
		if got := serve(c.request); got != c.want {
			t.Errorf("%s: got the status %d, want %d", name, got, c.want)
		}
	}
}

// The request for acme also has a valid v1a, which must not let it pass at another endpoint.
func TestSourceVerifiesOurs(t *testing.T) {
	var secrets []string
	for n := range byte(16) { // the most that a source tries
		secrets = append(secrets, secret("whsk_", n))
	}
	r := post(t, constructors["New"], webhook.Config{Secrets: secrets})
	for id, want := range map[string]int{"acme": http.StatusNoContent, "": http.StatusNoContent, "globex": http.StatusUnauthorized} {
		if got := receiver(t, webhook.SourceConfig{EndpointID: id, Secrets: []string{signer(t, 15).PublicKey()}})(r); got != want {
			t.Errorf("the endpoint %q answers %d, want %d", id, got, want)
		}
	}
	if n := strings.Count(r.header.Get(reference.HeaderWebhookSignature), "v2a,"); n != len(secrets) {
		t.Errorf("got %d signatures of version v2a, want one for each key", n)
	}
}

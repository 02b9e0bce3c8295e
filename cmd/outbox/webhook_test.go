package main

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/publish/webhook"
)

const (
	webhookSecret    = "whsec_aHVudGVyMiBhbmQgc29tZSBtb3JlIGJ5dGVz"
	webhookSecretOld = "whsec_aHVudGVyMiBhbmQgc29tZSBieXRlcyBtb3Jl"
)

func TestRelayToWebhook(t *testing.T) {
	expired := cmdtest.File(t, "Bearer expired")
	var accepted atomic.Int64
	endpoint := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		m, err := webhook.Decode(r.Header, body)
		switch {
		case webhook.Verify(r.Header, body, time.Minute, webhookSecretOld) != nil,
			r.URL.Query().Get("token") != "t", r.URL.Fragment != "", r.Header.Get("Authorization") != "Bearer hunter2":
			if err := os.WriteFile(expired, []byte("\ufeffBearer hunter2\r\n"), 0o600); err != nil {
				t.Error(err)
			}
			w.WriteHeader(http.StatusUnauthorized)
		case err != nil || m.Topic != "orders" || (r.Header.Get("Ce-Source") == "/shop") != (r.URL.Path == "/binary"):
			w.WriteHeader(http.StatusBadRequest)
		default:
			accepted.Add(1)
		}
	}))
	defer endpoint.Close()
	ca, _ := cmdtest.Authority(t)
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "a", "b")
	s.Env["OUTBOX_WEBHOOK_SECRETS"], s.Env["OUTBOX_WEBHOOK_AUTHORIZATION"] = webhookSecret+" "+webhookSecretOld, "Bearer hunter2"
	s.OK("", "relay", "--publish", endpoint.URL+"/binary?token=t#mode=binary&allow=10.0.0.0/8,127.0.0.1&ca="+ca, "--until-empty", "--source", "/shop")

	s.Env["OUTBOX_WEBHOOK_SECRETS"], s.Env["OUTBOX_WEBHOOK_AUTHORIZATION"] = webhookSecret, "wrong"
	s.EnqueueKeys("orders", 1, "a")
	s.OK("", "relay", "--publish", endpoint.URL+"/structured?token=t#allow=127.0.0.0/8&ca="+ca+
		"&secrets_file="+cmdtest.File(t, webhookSecretOld+"\n")+"&authorization_file="+cmdtest.File(t, "Bearer hunter2\n"), "--until-empty", "--source", "/shop")
	if n := accepted.Load(); n != 7 || s.Status("dead") != 0 {
		t.Errorf("%d accepted and %d dead, want 7 and none", n, s.Status("dead"))
	}

	// An expired token does not use up a message's attempts, and the running relay picks up the new token.
	s.EnqueueKeys("orders", 1, "a")
	r := s.Run(nil, "relay", "--publish", endpoint.URL+"/?token=t#allow=127.0.0.0/8&min_concurrency=1&plain_headers=*&ca="+ca+
		"&secrets_file="+cmdtest.File(t, webhookSecretOld)+"&authorization_file="+expired, "--until-empty", "--max-attempts", "1", "--timeout", "1m")
	if r.Code != cli.ExitOK || accepted.Load() != 8 || !strings.Contains(r.Err, "401 Unauthorized: correct the authorization") || strings.Contains(r.Err, "token") {
		t.Errorf("the endpoint accepted %d messages and the relay ended with %v, want 8, success, advice about the 401 and no token", accepted.Load(), r)
	}
}

func TestMinimalWebhook(t *testing.T) {
	bodies := make(chan []byte, 1)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		select {
		case bodies <- body:
		default: // a retry
		}
	}))
	defer endpoint.Close()
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	url := endpoint.URL + "#allow=127.0.0.1&minimal=true"
	r := s.Run(nil, "relay", "--publish", url+"&plain_headers=tenant", "--until-empty")
	if r.Code != cli.ExitUsage || !strings.Contains(r.Err, "leave out option plain_headers") {
		t.Fatalf("with plain_headers, the relay ended with %v, want a refusal that names the option", r)
	}
	s.OK("", "relay", "--publish", url, "--until-empty", "--source", "/shop")
	body := string(<-bodies)
	if !strings.Contains(body, `"source":"/shop"`) || strings.Contains(body, `"sequence"`) {
		t.Errorf("the endpoint got %s, want the source and no sequence", body)
	}
}

// With its id, a receiver accepts only v2a.
func TestWebhookEndpointID(t *testing.T) {
	t.Parallel()
	key, encode := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), base64.StdEncoding.EncodeToString
	producer, s := cmdtest.Migrated(t), cmdtest.Migrated(t)
	producer.Env["OUTBOX_WEBHOOK_SECRETS"] = "whsk_" + encode(key.Seed())
	s.Env["OUTBOX_WEBHOOK_SECRETS"] = "whpk_" + encode(key[ed25519.SeedSize:])
	const dot = "option endpoint_id has a dot"
	producer.Fails(cli.ExitUsage, "", []string{"relay", "--publish", "http://127.0.0.1:1#allow=127.0.0.1&endpoint_id=a.b"}, dot)
	s.Fails(cli.ExitUsage, "", []string{"receive", "--from", "http://127.0.0.1:0#endpoint_id=a.b"}, dot)

	p := s.Go("receive", "--from", "http://127.0.0.1:0#endpoint_id=billing")
	p.Logs("receiver started")
	url := "http://" + logged(p, "listen") + "#allow=127.0.0.1"
	producer.EnqueueKeys("orders", 3, "a", "b")
	const refused = "401 Unauthorized"
	if r := producer.RunUntilSaid(refused, "relay", "--publish", url); !strings.Contains(r.Err, refused) {
		t.Fatalf("without the id, the relay ended with %v, want %q", r, refused)
	}
	producer.OK("", "relay", "--publish", url+"&endpoint_id=billing", "--until-empty")
	p.Stop()
	inOrder(t, s.Deliver(), 3, "a", "b")
}

func TestTTLEndsThrottledWebhooks(t *testing.T) {
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "86400")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer endpoint.Close()
	s := cmdtest.Migrated(t)
	s.OK("", "expire", "--destination", endpoint.Listener.Addr().String(), "--after", "2s")
	s.OK(strings.Repeat(`{"topic":"orders","key":"a","type":"order.placed"}`+"\n", 2), "enqueue")
	r := s.Run(nil, "relay", "--publish", endpoint.URL+"#allow=127.0.0.1", "--max-attempts", "1", "--until-empty", "--timeout", "1m")
	if r.Code != cli.ExitOK || s.Status("dead")+s.Status("retry")+s.Status("ready") != 0 {
		t.Errorf("the relay ended with %v, want success and no message left", r)
	}
}

func TestWebhookCountsTimeouts(t *testing.T) {
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		<-r.Context().Done()
	}))
	defer endpoint.Close()
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	r := s.Run(nil, "relay", "--publish", endpoint.URL+"#allow=127.0.0.1&count_timeouts=true",
		"--publish-timeout", "100ms", "--max-attempts", "1", "--until-empty", "--timeout", "1m")
	if s.Status("dead") != 1 {
		t.Errorf("the relay ended with %v, want a dead letter", r)
	}
}

// A webhook that fails every request makes the outbox unhealthy, although no retry is overdue.
func TestFailingWebhookIsUnhealthy(t *testing.T) {
	for _, status := range []int{http.StatusInternalServerError, http.StatusUnauthorized} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
			defer endpoint.Close()
			onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
				s.EnqueueKeys("orders", 1, "a")
				p := s.Go("relay", "--publish", endpoint.URL+"#allow=127.0.0.1", "--retry-min", "1h", "--retry-max", "1h", "--breaker-min", "1h", "--breaker-max", "1h")
				p.Await("a retry", func() bool { return s.Status("retry") == 1 })
				p.Stop()
				const want = `(retry, topic "orders"): see ` + "`outbox parked --state retry --topic orders"
				comesToSay(s, cli.ExitFinding, "health --max-age 1ms", want)
				s.Says(cli.ExitOK, "health --max-age 1h", "healthy")
				s.Says(cli.ExitOK, "status", want)
				s.Says(cli.ExitOK, "status --json", `"waits": [ { "topic": "orders", "state": "retry", "seconds":`)
			})
		})
	}
}

// After a 410 the messages wait, and a restart delivers them.
func TestRelayPausesGoneWebhook(t *testing.T) {
	var back atomic.Bool
	var accepted atomic.Int64
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !back.Load() {
			w.WriteHeader(http.StatusGone)
			return
		}
		accepted.Add(1)
	}))
	defer endpoint.Close()
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "a", "b")
	relay := []string{"relay", "--publish", endpoint.URL + "#allow=127.0.0.1&gone_pause=24h", "--max-attempts", "1"}
	const want = "410 Gone, so its messages wait until"
	if r := s.RunUntilSaid(want, relay...); !strings.Contains(r.Err, want) || s.Status("dead") != 0 {
		t.Fatalf("the relay ended with %v, want %q in its log and no dead message", r, want)
	}
	s.Says(cli.ExitOK, "parked", "410 Gone")
	back.Store(true)
	s.OK("", append(relay, "--until-empty")...)
	if n := accepted.Load(); n != 6 {
		t.Errorf("the endpoint accepted %d messages, want 6", n)
	}
}

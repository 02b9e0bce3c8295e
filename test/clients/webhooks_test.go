//go:build unix

package clients

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
)

func TestStandardWebhooks(t *testing.T) {
	library := python(t, "webhooks.py")
	secret := func(kind string, from, size int) string {
		return kind + base64.StdEncoding.EncodeToString(everyByte[from:from+size])
	}
	shortest, longest, stranger := secret("whsec_", 232, 24), secret("whsec_", 0, 64), secret("whsec_", 100, 32)

	t.Run("it verifies ours", func(t *testing.T) {
		// As during a rotation, each request has several signatures. The library must pass over that of ed25519.
		var requests []wire
		for _, mode := range []webhook.Mode{webhook.Structured, webhook.Binary} {
			_, more := post(t, webhook.Config{Mode: mode, Secrets: []string{secret("whsk_", 0, 32), shortest, longest}}, contents...)
			requests = append(requests, more...)
		}
		for key, want := range map[string]string{shortest: "verified", longest: "verified", stranger: "No matching signature found"} {
			equal(t, list[string](t, library.with(t, requests), "verify", key), slices.Repeat([]string{want}, len(requests)))
		}
	})

	t.Run("we verify its", func(t *testing.T) {
		source, err := webhook.NewSource(webhook.SourceConfig{Secrets: []string{shortest, longest}})
		check(t, err)
		stored := receiving(t, source, receive.Config{Plain: true})
		bodies := map[string][]byte{"msg_json": []byte(`{"to": "Tromsø 🦆"}` + "\n"), "msg_bytes": everyByte, "msg_empty": {}}
		var requests []wire
		for id, body := range bodies {
			requests = append(requests, wire{Headers: map[string]string{"webhook-id": id}, Body: body})
		}
		for key, want := range map[string]int{shortest: http.StatusNoContent, longest: http.StatusNoContent, stranger: http.StatusUnauthorized} {
			for _, r := range list[wire](t, library.with(t, requests), "sign", key) {
				if got := serve(t, source, r); got != want {
					t.Fatalf("%s: got the status %d, want %d", r.Headers["webhook-id"], got, want)
				}
				if r.Body = append(r.Body, ' '); serve(t, source, r) != http.StatusUnauthorized {
					t.Errorf("%s: a changed body was accepted", r.Headers["webhook-id"])
				}
			}
		}
		messages := stored(len(bodies))
		if len(messages) != len(bodies) {
			t.Errorf("got %d messages, want one for each id", len(messages))
		}
		for _, m := range messages {
			if want, ok := bodies[m.Headers["Webhook-Id"]]; !ok || !bytes.Equal(m.Payload, want) {
				t.Errorf("got %q with %q, want %q", m.Payload, m.Headers, want)
			}
		}
	})
}

package webhook_test

import (
	"bytes"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// requestOf returns the request for a message.
func requestOf(t *testing.T, cfg webhook.Config, m relay.Message) (http.Header, []byte) {
	t.Helper()
	var header http.Header
	var body bytes.Buffer
	s := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		header = r.Header.Clone()
		_, _ = body.ReadFrom(r.Body)
	})
	if err := first(open(t, s.URL, cfg).Publish(t.Context(), []relay.Message{m})); err != nil {
		t.Fatal(err)
	}
	return header, body.Bytes()
}

func TestBinaryMode(t *testing.T) {
	m := messages(1)[0]
	m.Key, m.ContentType, m.Payload = `Grüße "€" 100%`, `text/plain; charset="utf-8"`, []byte("a\x00b")
	m.Headers = map[string]string{"traceparent": "00-0af7-b7ad-01", "X-Tenant": "acme", "Authorization": "evil\r\nX-Evil: 1"}
	own := http.Header{"Ce-Id": {"evil"}, "Webhook-Id": {"evil"}, "Authorization": {"Bearer mine"}}
	header, body := requestOf(t, webhook.Config{Mode: webhook.Binary, Source: "/shop", Header: own}, m)
	if !bytes.Equal(body, m.Payload) {
		t.Errorf("the body is %q, want %q", body, m.Payload)
	}
	const key = "Gr%C3%BC%C3%9Fe%20%22%E2%82%AC%22%20100%25"
	for name, want := range map[string]string{
		"Content-Type": m.ContentType, "Ce-Specversion": "1.0", "Ce-Id": m.ID.String(), "Ce-Source": "/shop", "Ce-Type": m.Type,
		"Ce-Subject": key, "Ce-Partitionkey": key, "Ce-Time": "2026-02-02T02:40:00Z", "Ce-Topic": "orders", "Ce-Sequence": "0000000000000000001", "Ce-Attempt": "1",
		"Ce-Traceparent": "00-0af7-b7ad-01", "Authorization": "Bearer mine", "Webhook-Id": m.ID.String(),
		"Ce-Datacontenttype": "", "Ce-Data": "", "X-Tenant": "", "X-Evil": "", "Ce-Nodata": "", "Traceparent": "00-0af7-b7ad-01",
	} {
		if got := header.Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	for name, values := range header {
		if len(values) != 1 {
			t.Errorf("header %s has %d values, want 1", name, len(values))
		}
		if strings.HasPrefix(name, "Ce-") && strings.ContainsFunc(values[0], func(r rune) bool { return r <= ' ' || r > '~' || r == '"' }) {
			t.Errorf("%s is not percent-encoded: %q", name, values[0])
		}
	}
}

// Content types that are invalid headers or denote an event fall back to structured mode,
// without loss.
func TestContentTypes(t *testing.T) {
	for contentType, binary := range map[string]bool{
		"": true, "application/json": true, `a/b; c="d e"`: true, "no type at all": true,
		"application/cloudevents+json": false, "Application/CloudEvents-batch+json": false, "application/cloudevents": false,
		"text/plain ": false, " text/plain": false, "text/plain\r\nX-Evil: 1": false, "text/é": false, "a\x00": false, "a\x7f": false,
	} {
		m := messages(1)[0]
		m.ContentType, m.Payload = contentType, []byte(`{"a":1}`)
		header, body := requestOf(t, webhook.Config{Mode: webhook.Binary}, m)
		if header.Get("X-Evil") != "" {
			t.Errorf("content type %q added the header X-Evil", contentType)
		}
		if got := header.Get("Ce-Id") != ""; got != binary {
			t.Errorf("%q: binary mode %v, want %v", contentType, got, binary)
		}
		got, err := webhook.Decode(header, body)
		if err != nil || got.ContentType != contentType || !bytes.Equal(got.Payload, m.Payload) || got.ID != m.ID || got.Key != m.Key {
			t.Errorf("%q: Decode returned %+v, %v, want %+v", contentType, got, err, m)
		}
	}
}

func TestDecode(t *testing.T) {
	for _, mode := range []webhook.Mode{webhook.Structured, webhook.Binary} {
		m := messages(1)[0]
		m.Payload, m.Replay, m.Revision, m.Attempt, m.Epoch, m.Lane = nil, 2, 1<<40, 3, 1<<40, 7
		m.Headers = map[string]string{"partitionkey": "not the key", "nodata": "x", "a": "b", "X-A": "ü\t"}
		got, err := webhook.Decode(requestOf(t, webhook.Config{Mode: mode}, m))
		if err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(got.Headers, m.Headers) || got.Payload != nil || got.Replay != 2 || got.Revision != m.Revision || got.Attempt != 3 ||
			got.Epoch != m.Epoch || got.Lane != 7 || got.Seq != m.Seq || got.Topic != m.Topic || got.Type != m.Type || !got.CreatedAt.Equal(m.CreatedAt) {
			t.Errorf("mode %d: sent %+v and got %+v", mode, m, got)
		}
	}
	for contentType, body := range map[string]string{
		"application/cloudevents+json":       "",
		"application/cloudevents+json;a=b":   `{"specversion":"0.3"}`,
		"application/cloudevents+xml":        `{"specversion":"1.0"}`,
		"application/cloudevents-batch+json": `[]`,
		"application/json":                   `{}`,
		"":                                   "",
	} {
		if m, err := webhook.Decode(http.Header{"Content-Type": {contentType}}, []byte(body)); err == nil {
			t.Errorf("Decode read %q %q as %+v, want an error", contentType, body, m)
		}
	}
}

func TestPlainHeaders(t *testing.T) {
	for _, mode := range []webhook.Mode{webhook.Structured, webhook.Binary} {
		m := messages(1)[0]
		m.Headers = map[string]string{
			"tracestate": "a=1, b=2", "x-tenant": "acme", "X-Own": "theirs",
			"Authorization": "x", "Content-Encoding": "x", "Webhook-Signature": "x", "ce-replay": "x", "X_Forwarded_For": "x", "X-Name": "é",
		}
		header, body := requestOf(t, webhook.Config{Mode: mode, PlainHeaders: []string{"*"}, Header: http.Header{"x-own": {"ours"}}}, m)
		want := map[string]string{"tracestate": "a=1, b=2", "x-tenant": "acme", "X-Own": "ours"}
		for name := range m.Headers {
			if got := header.Get(name); got != want[name] {
				t.Errorf("mode %d: %s is %q, want %q", mode, name, got, want[name])
			}
		}
		if got, err := webhook.Decode(header, body); err != nil || !maps.Equal(got.Headers, m.Headers) {
			t.Errorf("mode %d: decoded the headers %v, %v, want %v", mode, got.Headers, err, m.Headers)
		}
	}
}

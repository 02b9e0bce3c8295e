package nats_test

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"testing"

	natsgo "github.com/nats-io/nats.go"

	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/relay"
)

func ExampleDecode() {
	m := natsgo.Msg{
		Data: []byte(`{"total":7}`),
		Header: natsgo.Header{
			"ce-specversion": {"1.0"}, "ce-id": {"0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11"}, "ce-source": {"/shop"},
			"ce-type": {"order.placed"}, "ce-subject": {"Gr%C3%BC%C3%9Fe"}, "ce-topic": {"orders"}, "ce-attempt": {"2"},
			"ce-datacontenttype": {"application/json"}, "ce-traceparent": {"00-0af7-b7ad-01"}, "ce-headers": {`{%22X-Tenant%22:%22acme%22}`},
		},
	}
	got, err := nats.Decode(m.Header, m.Data)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(got.ID, got.Key, got.Type, got.Attempt, got.Headers)
	fmt.Printf("%s\n", got.Payload)
	// Output:
	// 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11 Grüße order.placed 2 map[X-Tenant:acme traceparent:00-0af7-b7ad-01]
	// {"total":7}
}

func TestPrefixOfMessage(t *testing.T) {
	m := suite.Message("orders", "key")
	m.Prefix = "acme."
	if got, err := nats.Encode(&m); err != nil || got.Subject != "acme.orders" || got.Header.Get("ce-topic") != "orders" {
		t.Errorf("Encode = %+v, %v, want subject acme.orders and ce-topic orders", got, err)
	}
}

func TestDecodeForeign(t *testing.T) {
	for _, h := range []natsgo.Header{
		nil,
		{"ce-specversion": {"0.3"}},
		{"ce-specversion": {"1.0"}, "ce-id": {"7"}},
		{"ce-specversion": {"1.0"}, "ce-id": {"7"}, "ce-source": {"/a"}, "ce-type": {"t"}, "ce-sequence": {"x"}},
	} {
		if _, err := nats.Decode(h, nil); err == nil {
			t.Errorf("Decode(%v) succeeded, want an error", h)
		}
	}
}

// FuzzEvent checks that a message survives the wire format or fails permanently.
func FuzzEvent(f *testing.F) {
	f.Add("orders", "42", "order.placed", "application/json", []byte("{}"), "traceparent", "00-1", int64(1), 0, false)
	f.Add("a.b", "\r\nce-id: x", "%41\xff", "", []byte(nil), "X:\r\n", " \x00\u2028\" ", int64(-1), 3, true)
	f.Add("a", " ", "\t", "a/b", []byte{0}, "headers", "\u0085", int64(1)<<62, -3, true)
	f.Fuzz(func(t *testing.T, topic, key, typ, contentType string, payload []byte, name, value string, revision int64, replay int, none bool) {
		m := suite.Message(topic, "key")
		m.Key, m.Type, m.ContentType, m.Revision, m.Replay = key, typ, contentType, revision, replay
		m.EmptyKey = key == ""
		m.Payload = bytes.Clone(payload)
		if m.Payload == nil {
			m.Payload = []byte{}
		}
		if none {
			m.Payload = nil
		}
		m.Headers = map[string]string{name: value}
		msg, err := nats.Encode(&m)
		if err != nil {
			if !relay.IsPermanent(err) {
				t.Fatalf("got %v, want a permanent error", err)
			}
			return
		}
		var wire bytes.Buffer
		wire.WriteString("NATS/1.0\r\n")
		if err := http.Header(msg.Header).Write(&wire); err != nil {
			t.Fatal(err)
		}
		wire.WriteString("\r\n")
		header, err := natsgo.DecodeHeadersMsg(wire.Bytes())
		if err != nil {
			t.Fatalf("%q: %v", wire.String(), err)
		}
		got, err := nats.Decode(header, msg.Data)
		if err != nil {
			t.Fatalf("%q: %v", wire.String(), err)
		}
		if got.ID != m.ID || got.Topic != topic || got.Key != key || got.HasKey() != m.HasKey() || got.Type != typ || got.ContentType != contentType ||
			got.Revision != revision || got.Replay != replay || !maps.Equal(got.Headers, m.Headers) || !bytes.Equal(got.Payload, m.Payload) ||
			(got.Payload == nil) != none || got.Seq != m.Seq || got.Lane != m.Lane || got.Epoch != m.Epoch || got.Attempt != m.Attempt || !got.CreatedAt.Equal(m.CreatedAt) {
			t.Errorf("sent %+v and got %+v", m, got)
		}
	})
}

func TestOutdated(t *testing.T) {
	for version, want := range map[string]bool{"1.12.0": true, "2.9.25": true, "2.10.27": true, "2.11.0-RC.1": false, "2.100.0": false, "3.0.0": false, "": false} {
		if nats.Outdated(version) != want {
			t.Errorf("outdated(%q) = %t, want %t", version, !want, want)
		}
	}
}

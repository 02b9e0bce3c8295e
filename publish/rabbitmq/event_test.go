package rabbitmq_test

import (
	"maps"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
)

func TestEncode(t *testing.T) {
	m := suite.Message("orders", "42")
	m.Headers = map[string]string{"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "X-Tenant": "acme"}
	m.Payload, m.Replay, m.Revision = nil, 2, 1<<40
	exchange, key, p, err := rabbitmq.Encode(&m)
	if err != nil {
		t.Fatal(err)
	}
	if exchange != "" || key != "orders" || p.DeliveryMode != amqp.Persistent || p.MessageId != m.ID.String() || p.ContentType != "application/json" || p.Type != "tried" || !p.Timestamp.Equal(m.CreatedAt) {
		t.Errorf("Encode = exchange %q, key %q, %+v, want the default exchange, key orders and the message's properties", exchange, key, p)
	}
	want := amqp.Table{
		"cloudEvents_specversion": "1.0", "cloudEvents_id": m.ID.String(), "cloudEvents_source": "/outbox", "cloudEvents_type": "tried",
		"cloudEvents_subject": "42", "cloudEvents_time": "2026-01-31T15:04:05.123456Z", "cloudEvents_topic": "orders",
		"cloudEvents_sequence": "0000000000000000007", "cloudEvents_lane": "3", "cloudEvents_epoch": "5", "cloudEvents_attempt": "1",
		"cloudEvents_replay": "2", "cloudEvents_revision": "1099511627776", "cloudEvents_nodata": "true",
		"traceparent": m.Headers["traceparent"], "cloudEvents_traceparent": m.Headers["traceparent"], "cloudEvents_headers": `{"X-Tenant":"acme"}`,
	}
	if !maps.Equal(p.Headers, want) {
		t.Errorf("got headers %v, want %v", p.Headers, want)
	}
	got, err := rabbitmq.Decode(&amqp.Delivery{ContentType: p.ContentType, Headers: p.Headers, Body: p.Body})
	if err != nil || got.ID != m.ID || got.Payload != nil || got.Replay != 2 || got.Revision != m.Revision || !got.CreatedAt.Equal(m.CreatedAt) || !maps.Equal(got.Headers, m.Headers) {
		t.Errorf("Decode (error %v) does not restore the message: sent %+v, got %+v", err, m, got)
	}
}

func TestPrefixOfMessage(t *testing.T) {
	m := suite.Message("orders", "42")
	m.Prefix = "acme."
	if _, key, p, err := rabbitmq.Encode(&m); err != nil || key != "acme.orders" || p.Headers["cloudEvents_topic"] != "orders" {
		t.Errorf("Encode = key %q, headers %v, %v, want key acme.orders and topic orders", key, p.Headers, err)
	}
}

func TestDecodeForeign(t *testing.T) {
	for _, h := range []amqp.Table{
		nil,
		{"cloudEvents_specversion": "0.3"},
		{"cloudEvents_specversion": int32(1)},
		{"cloudEvents_specversion": "1.0", "cloudEvents_id": "7"},
	} {
		if _, err := rabbitmq.Decode(&amqp.Delivery{Headers: h}); err == nil {
			t.Errorf("Decode(%v) succeeded, want an error", h)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("cloudEvents_headers", `{"a":"b"}`, []byte("{}"))
	f.Fuzz(func(t *testing.T, name, value string, body []byte) {
		m, err := rabbitmq.Decode(&amqp.Delivery{Headers: amqp.Table{
			"cloudEvents_specversion": "1.0", "cloudEvents_id": "7", "cloudEvents_source": "/a", "cloudEvents_type": "t", name: value,
		}, Body: body})
		if err == nil && m.Payload != nil && string(m.Payload) != string(body) {
			t.Errorf("Decode changed the body %q to the payload %q", body, m.Payload)
		}
		if err != nil && strings.Contains(err.Error(), "%!") {
			t.Errorf("Decode's error has a bad format verb: %v", err)
		}
	})
}

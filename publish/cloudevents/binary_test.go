package cloudevents_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

func ExampleAttributes() {
	attributes, err := cloudevents.Attributes("/shop", &relay.Message{
		Message: outbox.Message{
			ID: uuid.MustParse("0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11"), Topic: "orders", Key: "Grüße", Type: "order.placed",
			Headers: map[string]string{"traceparent": "00-0af7-b7ad-01", "X-Tenant": "acme"},
		},
		Seq: 7, Lane: 3, Epoch: 5, Attempt: 2, CreatedAt: time.Date(2026, 1, 31, 15, 4, 5, 0, time.UTC),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, a := range attributes {
		fmt.Println(a.Name, cloudevents.Escape(a.Value))
	}
	// Output:
	// specversion 1.0
	// id 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11
	// source /shop
	// type order.placed
	// subject Gr%C3%BC%C3%9Fe
	// time 2026-01-31T15:04:05Z
	// topic orders
	// sequence 0000000000000000007
	// lane 3
	// epoch 5
	// attempt 2
	// nodata true
	// traceparent 00-0af7-b7ad-01
	// headers {%22X-Tenant%22:%22acme%22}
}

// fuzzed builds a message from a fuzzer's arguments. If the argument none is true, the payload is nil.
func fuzzed(topic, key, typ, contentType string, payload []byte, name, value string, revision int64, replay int, none bool) relay.Message {
	m := message()
	m.Topic, m.Key, m.EmptyKey, m.Type, m.ContentType = topic, key, key == "", typ, contentType
	m.Payload, m.Headers, m.Revision, m.Replay = append([]byte{}, payload...), map[string]string{name: value}, revision, replay
	m.CreatedAt = m.CreatedAt.UTC().Truncate(time.Microsecond)
	if none {
		m.Payload = nil
	}
	return m
}

// FuzzAttributes checks that a message survives binary mode, unless a header is refused as
// invalid UTF-8.
func FuzzAttributes(f *testing.F) {
	f.Add("orders", "42", "order.placed", "application/json", []byte("{}"), "traceparent", "00-1", int64(1), 0, false)
	f.Add("a b", "\r\nce-id: x", "%41\xff", "", []byte(nil), "X:\r\n", " \x00\u2028\" ", int64(-1), 3, true)
	f.Add("", " ", "\t", "a/b", []byte{0}, "nodata", "true", int64(1)<<62, -3, false)
	f.Add("", "", "", "", []byte{}, "headers", "\u0085", int64(0), 0, true)
	f.Fuzz(func(t *testing.T, topic, key, typ, contentType string, payload []byte, name, value string, revision int64, replay int, none bool) {
		m := fuzzed(topic, key, typ, contentType, payload, name, value, revision, replay, none)
		attributes, err := cloudevents.Attributes(cloudevents.DefaultSource, &m)
		if err != nil {
			if strings.ToValidUTF8(name+value, "") == name+value {
				t.Fatal(err)
			}
			return
		}
		for i, a := range attributes {
			attributes[i].Value = cloudevents.Unescape(cloudevents.Escape(a.Value))
		}
		got, err := cloudevents.FromAttributes(attributes, append([]byte(nil), payload...))
		if err != nil {
			t.Fatalf("FromAttributes(%q): %v", attributes, err)
		}
		if !reflect.DeepEqual(got, m) {
			t.Errorf("sent %+v and got %+v", m, got)
		}
	})
}

func TestSourceOfMessage(t *testing.T) {
	m := relay.Message{Source: "/acme"}
	attributes, err := cloudevents.Attributes("/shop", &m)
	if err != nil || !slices.Contains(attributes, cloudevents.Attribute{Name: "source", Value: "/acme"}) {
		t.Errorf("Attributes = %v, %v, want the source /acme", attributes, err)
	}
	if event := cloudevents.Append(nil, "/shop", &m); !bytes.Contains(event, []byte(`"source":"/acme"`)) {
		t.Errorf("Append wrote %s, want the source /acme", event)
	}
}

func TestFromAttributesForeign(t *testing.T) {
	for name, value := range map[string]string{"specversion": "0.3", "attempt": "x", "time": "yesterday", "headers": "["} {
		as := []cloudevents.Attribute{
			{Name: "specversion", Value: "1.0"}, {Name: "id", Value: "7"}, {Name: "source", Value: "/a"}, {Name: "type", Value: "t"}, {Name: name, Value: value},
		}
		if _, err := cloudevents.FromAttributes(as, nil); err == nil {
			t.Errorf("FromAttributes accepted %v, want an error", as)
		}
	}
}

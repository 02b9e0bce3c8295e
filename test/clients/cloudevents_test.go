//go:build unix

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// An event is what an SDK's user gives or gets.
type event struct {
	Attributes map[string]string `json:"attributes"`
	Data       []byte            `json:"data"`
}

// contents go both ways. Each has a key of its own.
var contents = []outbox.Message{
	{Key: "json", ContentType: "application/json", Payload: []byte(`{"to": "Tromsø 🦆", "path": "C:\\new", "n": [1, null]}`)},
	{Key: "charset", ContentType: "application/json; charset=utf-8", Payload: []byte(`{"n": 1}`)},
	{Key: "suffix", ContentType: "application/vnd.shop.v1+json", Payload: []byte(`{"n": 1}`)},
	{Key: "lines", ContentType: "application/x-ndjson", Payload: []byte("{\"n\": 1}\n{\"n\": 2}\n")},
	{Key: "text", ContentType: "text/plain; charset=utf-8", Payload: []byte("\"blå\"\n")},
	{Key: "bytes", ContentType: "application/octet-stream", Payload: everyByte},
	{Key: "nothing", ContentType: "application/json"},
	{Key: `blå "🦆" 100%41`, ContentType: "application/json", Payload: []byte(`{}`)},
}

const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func TestCloudEventsForPython(t *testing.T) { testSDK(t, python(t, "events.py"), quirks{}) }

func TestCloudEventsForJava(t *testing.T) {
	testSDK(t, java(t, "Events"), quirks{noEscapes: true, noVendorJSON: true})
}

// quirks are the ways in which an SDK departs from the specification. docs/reference/events.md lists them.
type quirks struct {
	noEscapes    bool // its user must percent-encode and decode the attributes in HTTP headers
	noVendorJSON bool // it refuses a structured event whose content type is like application/vnd.shop+json
}

func testSDK(t *testing.T, sdk program, has quirks) {
	// The SDKs do not talk to a broker themselves, so kfake is enough.
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	check(t, err)
	t.Cleanup(cluster.Close)
	address := cluster.ListenAddrs()[0]

	ours := append(slices.Clone(contents),
		outbox.Message{Key: "empty", ContentType: "text/plain", Payload: []byte{}},
		outbox.Message{Key: "broken", ContentType: "application/json", Payload: []byte(`{"n":`)},
		outbox.Message{Key: "event", ContentType: "application/cloudevents+json", Payload: []byte(`{"specversion": "1.0"}`)},
		outbox.Message{ContentType: "application/json", Payload: []byte(`[1]`)},
		outbox.Message{EmptyKey: true, ContentType: "application/json", Payload: []byte(`1`), Revision: 1 << 40})
	for i := range ours {
		ours[i].Headers = map[string]string{"traceparent": traceparent, "X-Tenant": "7"}
	}
	for name, mode := range map[string]webhook.Mode{"binary": webhook.Binary, "structured": webhook.Structured} {
		t.Run("it decodes/http/"+name, func(t *testing.T) {
			sent, requests := post(t, webhook.Config{Mode: mode}, ours...)
			if has.noVendorJSON && mode == webhook.Structured {
				i := slices.IndexFunc(sent, func(m relay.Message) bool { return strings.Contains(m.ContentType, "/vnd.") })
				if _, err := sdk.with(t, requests[i:i+1]).try(t, "decode", "http"); !strings.Contains(fmt.Sprint(err), "content type is not a json") {
					t.Errorf("got %v for %s, want the refusal that docs/reference/events.md describes", err, sent[i].ContentType)
				}
				sent, requests = slices.Delete(sent, i, i+1), slices.Delete(requests, i, i+1)
			}
			events := list[event](t, sdk.with(t, requests), "decode", "http")
			if has.noEscapes && mode == webhook.Binary {
				for _, e := range events {
					for name, value := range e.Attributes {
						e.Attributes[name] = cloudevents.Unescape(value)
					}
				}
			}
			expectEvents(t, events, sent)
		})
		t.Run("it encodes/http/"+name, func(t *testing.T) {
			source, err := webhook.NewSource(webhook.SourceConfig{Unsigned: true})
			check(t, err)
			stored := receiving(t, source, receive.Config{})
			events := theirEvents()
			if has.noEscapes && mode == webhook.Binary {
				for _, e := range events {
					e.Attributes["subject"] = cloudevents.Escape(e.Attributes["subject"])
				}
			}
			for _, request := range list[wire](t, sdk.with(t, events), "encode", "http", name) {
				if status := serve(t, source, request); status != http.StatusNoContent {
					t.Fatalf("got the status %d for %+v", status, request)
				}
			}
			expectMessages(t, stored(len(contents)))
		})
		t.Run("it encodes/kafka/"+name, func(t *testing.T) {
			b := broker{t: t, address: address}
			topic, k := b.topic(1, nil), b.client()
			for _, w := range list[wire](t, sdk.with(t, theirEvents()), "encode", "kafka", name) {
				r := &kgo.Record{Topic: topic, Key: w.Key, Value: w.Body}
				for name, value := range w.Headers {
					r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
				}
				check(t, k.ProduceSync(t.Context(), r).FirstErr())
			}
			expectMessages(t, b.receive(topic, len(contents)))
		})
	}
	t.Run("it decodes/kafka/binary", func(t *testing.T) {
		b := broker{t: t, address: address}
		topic := b.topic(1, nil)
		sent, err := publish(t, b.publisher(kafka.Config{}), topic, ours...)
		check(t, err)
		expectEvents(t, list[event](t, sdk.with(t, b.fetch(topic, len(sent))), "decode", "kafka"), sent)
	})
}

// fetch returns a topic's first n records.
func (b broker) fetch(topic string, n int) (records []wire) {
	ctx, cancel := context.WithTimeout(b.t.Context(), await.Patience)
	defer cancel()
	for k := b.client(kgo.ConsumeTopics(topic)); len(records) < n; {
		fetches := k.PollFetches(ctx)
		check(b.t, fetches.Err())
		for _, r := range fetches.Records() {
			w := wire{Topic: topic, Key: r.Key, Body: r.Value, Headers: make(map[string]string)}
			for _, h := range r.Headers {
				w.Headers[h.Key] = string(h.Value)
			}
			records = append(records, w)
		}
	}
	return records
}

// expectEvents compares what an SDK decoded with what docs/reference/events.md says of the messages.
func expectEvents(t *testing.T, events []event, sent []relay.Message) {
	t.Helper()
	if len(events) != len(sent) {
		t.Fatalf("got %d events, want %d", len(events), len(sent))
	}
	for i, m := range sent {
		got, want := events[i], map[string]string{
			"specversion": "1.0", "id": m.ID.String(), "source": "/outbox", "type": m.Type, "subject": m.Key, "datacontenttype": m.ContentType,
			"topic": m.Topic, "sequence": fmt.Sprintf("%019d", m.Seq), "lane": "3", "epoch": "1099511627776", "attempt": "1",
			"traceparent": traceparent, "headers": `{"X-Tenant":"7"}`,
		}
		if m.Revision != 0 {
			want["revision"] = fmt.Sprint(m.Revision)
		}
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if got.Attributes[name] != want[name] {
				t.Errorf("key %q: %s is %q, want %q", m.Key, name, got.Attributes[name], want[name])
			}
		}
		if at, err := time.Parse(time.RFC3339, got.Attributes["time"]); err != nil || !at.Equal(created) {
			t.Errorf("key %q: time is %q, want %v", m.Key, got.Attributes["time"], created)
		}
		if !sameData(got.Data, m.Payload, m.ContentType) {
			t.Errorf("key %q: data is %q, want %q", m.Key, got.Data, m.Payload)
		}
	}
}

// theirEvents returns the contents as another producer's events.
func theirEvents() (events []event) {
	for i, m := range contents {
		events = append(events, event{Data: m.Payload, Attributes: map[string]string{
			"id": fmt.Sprint(i), "source": "/shop", "type": "order.paid", "subject": m.Key, "datacontenttype": m.ContentType,
			"time": "2026-01-31T16:04:05.123456+01:00", "traceparent": traceparent,
		}})
	}
	return events
}

// expectMessages compares what a receiver stored with [theirEvents].
func expectMessages(t *testing.T, stored []relay.Message) {
	t.Helper()
	headers := map[string]string{"origin": "/shop", "origintime": "2026-01-31T15:04:05.123456Z", "traceparent": traceparent}
	for i, want := range contents {
		id := uuid.NewSHA1(uuid.NewSHA1(uuid.NameSpaceURL, []byte("/shop")), fmt.Append(nil, i))
		at := slices.IndexFunc(stored, func(m relay.Message) bool { return m.ID == id })
		if at < 0 {
			t.Fatalf("key %q: no message has the id %s", want.Key, id)
		}
		got := stored[at]
		headers["originid"], headers["originsubject"] = fmt.Sprint(i), want.Key
		// The receiver also keeps the client's own headers, such as User-Agent.
		maps.DeleteFunc(got.Headers, func(name, _ string) bool { return headers[name] == "" })
		if got.Key != want.Key || got.Type != "order.paid" || got.ContentType != want.ContentType || !maps.Equal(got.Headers, headers) {
			t.Errorf("key %q: got %q of the type %q, as %q with %q", want.Key, got.Key, got.Type, got.ContentType, got.Headers)
		}
		if !sameData(got.Payload, want.Payload, want.ContentType) {
			t.Errorf("key %q: the payload is %q, want %q", want.Key, got.Payload, want.Payload)
		}
	}
}

// sameData compares JSON by value, because the SDKs write it anew. They do not tell nil from empty.
func sameData(got, want []byte, contentType string) bool {
	var a, b any
	return bytes.Equal(got, want) ||
		strings.Contains(contentType, "json") && json.Unmarshal(got, &a) == nil && json.Unmarshal(want, &b) == nil && reflect.DeepEqual(a, b)
}

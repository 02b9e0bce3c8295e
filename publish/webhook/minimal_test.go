package webhook_test

import (
	"bytes"
	"context"
	"database/sql"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

const tellingID = "01a2d448-551e-766f-a092-8c5ae48ff8b8"

// telling returns a message that has something private in every field.
func telling() relay.Message {
	return relay.Message{
		Message: outbox.Message{
			ID: uuid.MustParse(tellingID), Topic: "acme", Key: "acme/7", Type: "invoice.created", Revision: 5,
			ContentType: "application/json", Payload: []byte(`{"cents": 700}`), Deadline: time.Unix(1_880_000_000, 0),
			Headers: map[string]string{
				"tenant": "acme", "X-Shard": "3", "traceparent": "00-0af7-b7ad-01", "tracestate": "a=1",
				outbox.HeaderEdited: "1", "nodata": "private", "time": "private", "broken": "\xff",
			},
		},
		Seq: 42, Lane: 3, Epoch: 9, Attempt: 4, Replay: 2, CreatedAt: time.Unix(1_770_000_000, 0), Age: time.Minute,
		Source: "/tenant_17", Prefix: "eu.",
	}
}

// The whole request is compared, so that nothing can be added unnoticed.
func TestMinimalRequest(t *testing.T) {
	const event = `{"specversion":"1.0","id":"` + tellingID + `","source":"/shop","type":"invoice.created",` +
		`"time":"2026-02-02T02:40:00Z","datacontenttype":"application/json","data":{"cents": 700}}`
	always := http.Header{"Authorization": {"Bearer ours"}, "User-Agent": {"outbox-webhook"}, "Webhook-Id": {tellingID}}
	for mode, want := range map[webhook.Mode]request{
		webhook.Structured: {Body: []byte(event), Header: http.Header{"Content-Type": {cloudevents.ContentType}}},
		webhook.Binary: {Body: telling().Payload, Header: http.Header{
			"Content-Type": {"application/json"}, "Ce-Specversion": {"1.0"}, "Ce-Id": {tellingID}, "Ce-Source": {"/shop"},
			"Ce-Type": {"invoice.created"}, "Ce-Time": {"2026-02-02T02:40:00Z"},
		}},
	} {
		maps.Copy(want.Header, always)
		var got request
		s := serve(t, func(_ http.ResponseWriter, r *http.Request) {
			got.Header = r.Header.Clone()
			got.Body, _ = io.ReadAll(r.Body)
		})
		cfg := webhook.Config{
			Minimal: true, Mode: mode, Source: "/shop", Secrets: []string{secretNew},
			Header: http.Header{"Authorization": {"Bearer ours"}}, Allow: loopback,
		}
		find := func(context.Context, string) (webhook.Endpoint, error) { return webhook.Endpoint{URL: s.URL}, nil }
		unset := cfg
		unset.Minimal = false
		for name, p := range map[string]relay.Publisher{
			"New": open(t, s.URL, cfg), "NewHosts": openFunc(t, find, cfg), "NewLookup": openLookup(t, find, cfg),
			"NewLookup by default": openLookup(t, find, unset),
		} {
			succeed(t, first(p.Publish(t.Context(), []relay.Message{telling()})))
			succeed(t, webhook.Verify(got.Header, got.Body, time.Hour, secretNew))
			for _, checked := range []string{"Webhook-Timestamp", "Webhook-Signature", "Content-Length", "Accept-Encoding"} {
				got.Header.Del(checked)
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s, mode %d:\n got %v %s\nwant %v %s", name, mode, got.Header, got.Body, want.Header, want.Body)
			}
		}
	}
}

// Binary mode falls back to structured mode for the last content type.
func TestMinimalKeepsEveryPayload(t *testing.T) {
	for _, mode := range []webhook.Mode{webhook.Structured, webhook.Binary} {
		for _, contentType := range []string{"", "application/json", "text/plain", "application/cloudevents+json"} {
			for _, payload := range [][]byte{nil, {}, []byte(`{"lane":"<ü>"}`), []byte("a\x00\xff}")} {
				m := telling()
				m.ContentType = contentType
				m.Payload = payload
				got, err := webhook.Decode(requestOf(t, webhook.Config{Minimal: true, Mode: mode}, m))
				want := relay.Message{
					Message:   outbox.Message{ID: m.ID, Type: m.Type, ContentType: contentType, Payload: payload},
					CreatedAt: m.CreatedAt.UTC(),
				}
				if err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("mode %d:\n got %+v, %v\nwant %+v", mode, got, err, want)
				}
			}
		}
	}
}

func TestWholeEvent(t *testing.T) {
	requests := make(chan request, 1)
	s := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- request{r.Header.Clone(), body}
	})
	find := func(context.Context, string) (webhook.Endpoint, error) { return webhook.Endpoint{URL: s.URL}, nil }
	cfg := webhook.Config{PlainHeaders: []string{"X-Shard"}, Allow: loopback}
	full := cfg
	full.Full = true
	m := telling()
	delete(m.Headers, "broken")
	for name, p := range map[string]relay.Publisher{"New": open(t, s.URL, cfg), "NewHosts": openFunc(t, find, cfg), "NewLookup": openLookup(t, find, full)} {
		succeed(t, first(p.Publish(t.Context(), []relay.Message{m})))
		r := <-requests
		got, err := webhook.Decode(r.Header, r.Body)
		if err != nil || got.Topic != m.Topic || got.Key != m.Key || got.Seq != m.Seq || r.Header.Get("X-Shard") != "3" {
			t.Errorf("%s: got %v %s and %v, want the topic, the key, the sequence and the plain header", name, r.Header, r.Body, err)
		}
	}
}

func TestMinimalRefusesWhatItCannotSend(t *testing.T) {
	for remedy, cfg := range map[string]webhook.Config{
		"leave out Config.PlainHeaders, and put": {Minimal: true, PlainHeaders: []string{"*"}},
		"or set Config.Full":                     {PlainHeaders: []string{"*"}},
		"set one":                                {Minimal: true, Full: true},
	} {
		if _, err := webhook.NewLookup(byName, cfg); err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("got %v, want a refusal with the remedy %q", err, remedy)
		}
	}
}

// A customer gets two events, and another gets 40 in between. Only the id and the time tell the two apart.
func TestMinimalHidesOtherCustomersVolume(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	topics := slices.Concat([]string{"acme"}, slices.Repeat([]string{"other"}, 40), []string{"acme"})
	succeed(t, box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		for _, topic := range topics {
			if _, err := box.Enqueue(ctx, tx, outbox.Message{Topic: topic, Key: topic, Type: "invoice.created", Payload: []byte("{}")}); err != nil {
				return err
			}
		}
		return nil
	}))
	bodies := make(chan []byte, len(topics))
	s := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/acme" {
			body, _ := io.ReadAll(r.Body)
			bodies <- body
		}
	})
	hooks := openLookup(t, func(_ context.Context, topic string) (webhook.Endpoint, error) {
		return webhook.Endpoint{URL: s.URL + "/" + topic}, nil
	}, webhook.Config{Allow: loopback})
	succeed(t, outboxtest.Drain(t.Context(), box, hooks))

	rest := func(body []byte) []byte {
		m, err := cloudevents.Parse(body)
		succeed(t, err)
		body = bytes.Replace(body, []byte(m.ID.String()), nil, 1)
		return bytes.Replace(body, []byte(m.CreatedAt.Format(time.RFC3339Nano)), nil, 1)
	}
	if a, b := rest(<-bodies), rest(<-bodies); !bytes.Equal(a, b) {
		t.Errorf("the requests differ in more than id and time:\n%s\n%s", a, b)
	}
}

// A consumer drops duplicates of minimal requests. It gets no key, so a message passes an earlier one that waits.
func TestConsumerOfMinimalRequests(t *testing.T) {
	for name, mode := range map[string]webhook.Mode{"structured": webhook.Structured, "binary": webhook.Binary} {
		t.Run(name, func(t *testing.T) {
			source := newSource(t, webhook.SourceConfig{Binary: true})
			box := outboxtest.New(t, outbox.Config{Prefix: "billing"})
			billing := outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing", Source: source})
			waiting, passing := telling(), telling()
			passing.ID = uuid.New()
			passing.Type = "invoice.paid"
			handled := make(chan relay.Message, 2)
			consumer.HandleWithoutTx(billing, outbox.Event[any]{Type: waiting.Type}, func(context.Context, any) error {
				return consumer.RetryLater(io.ErrNoProgress, time.Hour)
			})
			consumer.HandleWithoutTx(billing, outbox.Event[any]{Type: passing.Type}, func(ctx context.Context, _ any) error {
				handled <- consumer.Message(ctx)
				return nil
			})
			ended := make(chan error)
			go func() { ended <- billing.Run(t.Context()) }()
			t.Cleanup(func() { succeed(t, <-ended) })

			p := open(t, serve(t, source.ServeHTTP).URL, webhook.Config{Minimal: true, Mode: mode, Secrets: []string{secretNew}})
			for _, m := range []relay.Message{waiting, passing, passing, waiting} {
				await.NoError(t, "the consumer to store a message", func(ctx context.Context) error {
					return first(p.Publish(ctx, []relay.Message{m}))
				})
			}
			await.True(t, "the second message to pass the first", func() bool { return len(handled) > 0 })
			if m := <-handled; m.HasKey() || m.Topic != "billing" || !bytes.Equal(m.Payload, passing.Payload) {
				t.Errorf("the handler got %+v, want the payload, the consumer's name as the topic, and no key", m)
			}
			await.True(t, "both duplicates to be dropped", func() bool { return billing.Receiver().State().Duplicates == 2 })
		})
	}
}

package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/sqlite"
)

// A field over its limit is rejected by name before any write.
func TestEnqueueNamesTheField(t *testing.T) {
	good := outbox.Message{Topic: "orders", Type: "placed"}
	long := strings.Repeat("x", 600)
	for _, c := range []struct {
		field string
		spoil func(*outbox.Message)
	}{
		{"topic", func(m *outbox.Message) { m.Topic = "" }},
		{"topic", func(m *outbox.Message) { m.Topic = long }},
		{"topic", func(m *outbox.Message) { m.Topic = "a\x00b" }},
		{"type", func(m *outbox.Message) { m.Type = "" }},
		{"type", func(m *outbox.Message) { m.Type = "\xff" }},
		{"type", func(m *outbox.Message) { m.Type = long }},
		{"content type", func(m *outbox.Message) { m.ContentType = long }},
		{"key", func(m *outbox.Message) { m.Key = long }},
		{"key", func(m *outbox.Message) { m.Key = "\xff" }},
		{"key", func(m *outbox.Message) { m.Key, m.EmptyKey = "k", true }},
		{"payload", func(m *outbox.Message) { m.Payload = make([]byte, 1<<20+1) }},
		{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"a b": "c"} }},
		{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"": "c"} }},
		{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"a": "b\r\nc"} }},
		{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"a": "\xff"} }},
		{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"a": strings.Repeat("x", 20_000)} }},
		{"revision", func(m *outbox.Message) { m.Revision = -1 }},
		{"delay", func(m *outbox.Message) { m.Delay = -time.Second }},
	} {
		o := open(t, outbox.Config{})
		bad := good
		c.spoil(&bad)
		_, err := o.Enqueue(t.Context(), untouched{t}, good, bad)
		var invalid *outbox.InvalidError
		if !errors.As(err, &invalid) || !errors.Is(err, outbox.ErrInvalid) {
			t.Errorf("%s: got error %v, want an InvalidError", c.field, err)
			continue
		}
		if invalid.Field != c.field || invalid.Index != 1 {
			t.Errorf("got field %q of message %d, want %q of message 1", invalid.Field, invalid.Index, c.field)
		}
		if strings.Contains(err.Error(), long[:100]) {
			t.Errorf("%s: the error text contains the field's value, want it left out", c.field)
		}
	}
}

func TestLimitsAreConfigurable(t *testing.T) {
	o := migrated(t, outbox.Config{Limits: outbox.Limits{Payload: 5 << 20, Key: 3}})
	if _, err := enqueue(t, o, outbox.Message{Topic: "t", Type: "t", Key: "abc", Payload: make([]byte, 5<<20)}); err != nil {
		t.Errorf("Enqueue of a message exactly at the limits failed: %v", err)
	}
	if _, err := enqueue(t, o, outbox.Message{Topic: "t", Type: "t", Key: "abcd"}); !errors.Is(err, outbox.ErrInvalid) {
		t.Errorf("Enqueue with too long a key returned %v, want ErrInvalid", err)
	}
	db, err := sqlite.Open(t.TempDir() + "/test.db")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_, err = outbox.New(db, sqlite.New(), outbox.Config{Lanes: -1, Limits: outbox.Limits{Key: 5000, Payload: -1}})
	for _, want := range []string{"Config.Limits.Key", "Config.Limits.Payload", "lanes"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v does not name %s", err, want)
		}
	}
}

func TestInjectedHeaders(t *testing.T) {
	type traceKey struct{}
	o := migrated(t, outbox.Config{Inject: func(ctx context.Context, headers map[string]string) {
		if v, ok := ctx.Value(traceKey{}).(string); ok {
			headers["traceparent"] = v
		}
		headers["origin"] = "hook"
	}})
	own := map[string]string{"origin": "message"}
	ctx := context.WithValue(t.Context(), traceKey{}, "00-abc-def-01")
	err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.Enqueue(ctx, tx, outbox.Message{Topic: "t", Type: "t", Headers: own, Delay: time.Hour})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	parked, err := o.Parked(t.Context(), outbox.Filter{}, 0, 10)
	if err != nil || len(parked) != 1 {
		t.Fatalf("Parked = (%v, %v), want one message", parked, err)
	}
	if want := `{"origin":"message","traceparent":"00-abc-def-01"}`; parked[0].Headers != want {
		t.Errorf("got headers %s, want %s", parked[0].Headers, want)
	}
	if len(own) != 1 {
		t.Error("Enqueue changed the caller's map of headers")
	}
}

func TestBadDeadlinesAreRefused(t *testing.T) {
	plain, revised, soon := migrated(t, outbox.Config{}), migrated(t, outbox.Config{Revisions: true}), time.Now().Add(time.Hour)
	for _, c := range []struct {
		o    *outbox.Outbox
		m    outbox.Message
		want string
	}{
		{plain, outbox.Message{Deadline: soon, Delay: time.Hour}, "is not after the delay"},
		{plain, outbox.Message{Deadline: time.Unix(0, 0)}, "zero time for none"},
		{plain, outbox.Message{Deadline: time.Unix(soon.UnixMilli(), 0)}, "year 10000"},
		{plain, outbox.Message{Deadline: soon, Key: "k", Revision: 1}, "gap"},
		{revised, outbox.Message{Deadline: soon, Key: "k"}, "gap"},
	} {
		c.m.Topic, c.m.Type = "t", "t"
		if _, err := enqueue(t, c.o, c.m); !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want ErrInvalid with %q", err, c.want)
		}
	}
	headers := map[string]string{"a": "b"}
	if _, err := enqueue(t, revised, outbox.Message{Topic: "t", Type: "t", Deadline: soon, Headers: headers}); err != nil || len(headers) != 1 {
		t.Errorf("without a key, Enqueue returned %v and left the caller's headers as %v", err, headers)
	}
}

type invoice struct {
	Cents int8
	Due   time.Time
}

// shout is a codec for text in upper case.
type shout struct{}

func (shout) ContentType() string             { return "text/plain" }
func (shout) Encode(s string) ([]byte, error) { return []byte(strings.ToUpper(s)), nil }
func (shout) Decode(b []byte) (string, error) { return strings.ToLower(string(b)), nil }

func TestEventRoundTrip(t *testing.T) {
	o, ctx := outboxtest.New(t, outbox.Config{}), t.Context()
	billed := outbox.Event[invoice]{Topic: "invoices", Type: "billed"}
	noted := outbox.Event[string]{Topic: "notes", Type: "noted", Codec: shout{}}
	if err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, first := billed.Enqueue(ctx, o, tx, "k", invoice{Cents: 5})
		_, second := noted.Enqueue(ctx, o, tx, "k", "paid")
		return errors.Join(first, second)
	}); err != nil {
		t.Fatal(err)
	}
	var broker outboxtest.Publisher
	if err := outboxtest.Drain(ctx, o, &broker); err != nil {
		t.Fatal(err)
	}
	got := broker.ByKey("k")
	if v, err := billed.Decode(got[0].Payload); v.Cents != 5 || err != nil || got[0].Topic != "invoices" || got[0].ContentType != "application/json" {
		t.Errorf("got %+v, %v from %+v, want 5 cents as JSON", v, err, got[0])
	}
	if v, err := noted.Decode(got[1].Payload); v != "paid" || err != nil || string(got[1].Payload) != "PAID" || got[1].ContentType != "text/plain" {
		t.Errorf("got %q, %v from %+v, want the codec's text", v, err, got[1])
	}
}

func TestEventRefusesWhatItCannotEncode(t *testing.T) {
	if _, err := (outbox.Event[func()]{}).Message("k", func() {}); !errors.Is(err, outbox.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid", err)
	}
}

func TestDecodeErrorsHideThePayload(t *testing.T) {
	for payload, want := range map[string]string{
		``:                    "it is empty",
		`{"Cents":4711`:       "invalid JSON at byte 13",
		`{"Cents":4711}`:      `field "Cents", does not fit int8`,
		`{"Due":"card 4711"}`: "parsing time",
	} {
		_, err := outbox.Event[invoice]{}.Decode([]byte(payload))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "4711") {
			t.Errorf("%s: got %v, want %q and nothing of the payload", payload, err, want)
		}
	}
	if _, err := (outbox.Event[struct{}]{}).Decode(nil); err != nil {
		t.Errorf("an event without data: %v", err)
	}
}

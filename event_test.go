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
)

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

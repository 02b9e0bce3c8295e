package codecs

import (
	"context"
	"database/sql"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

// ann is a customer named Ann with the plan "pro", in the schema with the id 1.
const ann = "\x00\x00\x00\x00\x01\x06Ann\x06pro"

// customerCodec returns a codec whose schema has the id 1.
func customerCodec(t *testing.T) (*Avro[Customer], *registry) {
	t.Helper()
	r := startRegistry(t)
	codec := NewAvro[Customer](r.client, customerSchema)
	check(t, codec.Register(t.Context(), "customers-value"))
	return codec, r
}

func TestAvroBadPayloadIsNoOutage(t *testing.T) {
	codec, r := customerCodec(t)
	r.SeedSchema("numbers-value", 1, 2, sr.Schema{Schema: `"long"`})
	for name, c := range map[string]struct{ payload, want string }{
		"JSON":                {`{"name":"Ann"}`, "does not begin"},
		"half an id":          {ann[:3], "does not begin"},
		"id zero":             {"\x00\x00\x00\x00\x00", "does not begin"},
		"negative id":         {"\x00\xff\xff\xff\xff", "does not begin"},
		"incompatible schema": {"\x00\x00\x00\x00\x02\x02", "schema 2"},
		"too short":           {ann[:len(ann)-1], "does not fit"},
		"too long":            {ann + "x", "longer"},
	} {
		_, err := codec.Decode([]byte(c.payload))
		if err == nil || relay.IsUnavailable(err) || relay.AskedDelay(err) > 0 || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an unmarked error with %q", name, err, c.want)
		}
	}
}

func TestAvroMarksOutages(t *testing.T) {
	codec, r := customerCodec(t)
	for _, status := range []int{401, 403, 404, 429, 500, 503} {
		r.failWith(status)
		if _, err := codec.Decode([]byte(ann)); !relay.IsUnavailable(err) {
			t.Errorf("status %d: got %v, want an outage", status, err)
		}
	}
	r.ClearInterceptors()
	r.Intercept(func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) })
	if _, err := codec.Decode([]byte(ann)); !relay.IsUnavailable(err) {
		t.Errorf("a broken connection: got %v, want an outage", err)
	}
}

func TestAvroRetriesAnUnknownID(t *testing.T) {
	const attempts = 3
	for name, c := range map[string]struct {
		lag, handled, dead int64 // the registry denies the id in lag answers
	}{
		"the registry lags": {lag: attempts - 1, handled: 1},
		"the id is wrong":   {lag: attempts, dead: 1},
	} {
		t.Run(name, func(t *testing.T) {
			codec, r := customerCodec(t)
			r.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
				if r.failures.Load() == c.lag {
					return false
				}
				r.failures.Add(1)
				http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
				return true
			})
			mirror := outboxtest.NewConsumer(t, outboxtest.New(t, outbox.Config{}), consumer.Config{
				Name: "mirror", Handlers: consumer.Settings{MaxAttempts: attempts},
			})
			changed := outbox.Event[*Customer]{Topic: "customers", Type: "customer.changed", Codec: codec}
			var handled int64
			consumer.Handle(mirror, changed, func(context.Context, *sql.Tx, *Customer) error {
				handled++
				return nil
			})

			err := outboxtest.Deliver(t.Context(), mirror, outbox.Message{Topic: changed.Topic, Type: changed.Type, Payload: []byte(ann)})
			equal(t, err != nil, c.dead > 0)
			stats, err := mirror.Outbox().Stats(t.Context())
			check(t, err)
			equal(t, stats.Dead, c.dead)
			equal(t, handled, c.handled)
			equal(t, r.failures.Load(), c.lag)
		})
	}
}

func TestAvroNeedsNoRegistryForKnownSchemas(t *testing.T) {
	codec, r := customerCodec(t)
	_, err := codec.Decode([]byte(ann))
	check(t, err)
	r.failWith(http.StatusServiceUnavailable)

	customer, err := codec.Decode([]byte(ann))
	check(t, err)
	payload, err := codec.Encode(customer)
	check(t, err)
	equal(t, string(payload), ann)
	equal(t, r.failures.Load(), 0)
}

func TestAvroEmptyPayloadIsNil(t *testing.T) {
	codec, _ := customerCodec(t)
	for _, payload := range [][]byte{nil, {}} {
		customer, err := codec.Decode(payload)
		check(t, err)
		equal(t, customer, nil)
	}
}

func TestAvroEncodeNeedsRegister(t *testing.T) {
	codec := NewAvro[Customer](startRegistry(t).client, customerSchema)
	if payload, err := codec.Encode(&Customer{}); err == nil {
		t.Errorf("got %q, want an error", payload)
	}
}

func TestAvroErrorsQuoteNoData(t *testing.T) {
	r := startRegistry(t)
	wide := NewAvro[int64](r.client, avro.MustParse(`"int"`))
	check(t, wide.Register(t.Context(), "numbers-value"))
	payload, err := wide.Encode(new(int64(4711)))
	check(t, err)

	_, encoding := wide.Encode(new(int64(4711e9)))
	_, decoding := NewAvro[int8](r.client, wide.schema).Decode(payload)
	for _, err := range []error{encoding, decoding} {
		if err == nil || strings.Contains(err.Error(), "4711") {
			t.Errorf("got %v, want an error without the number", err)
		}
	}
}

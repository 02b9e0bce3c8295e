package endtoend

import (
	"context"
	"database/sql"
	"encoding/json"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// foreign holds the attributes of another producer's event.
type foreign map[string]string

func (e foreign) json() []byte {
	text, _ := json.Marshal(e) // strings always encode
	return text
}

func (e foreign) header() map[string][]string {
	h := make(map[string][]string)
	for name, value := range e {
		h["ce-"+name] = []string{value}
	}
	return h
}

func (e foreign) fields(prefix string) map[string]any {
	fields := make(map[string]any)
	for name, value := range e {
		fields[prefix+name] = value
	}
	return fields
}

var decoders = map[string]func(foreign) (relay.Message, error){
	"file": func(e foreign) (relay.Message, error) { return cloudevents.Parse(e.json()) },
	"webhook": func(e foreign) (relay.Message, error) {
		return webhook.Decode(http.Header{"Content-Type": {cloudevents.ContentType}}, e.json())
	},
	"binary webhook": func(e foreign) (relay.Message, error) { return webhook.Decode(e.header(), nil) },
	"nats":           func(e foreign) (relay.Message, error) { return nats.Decode(e.header(), nil) },
	"redis":          func(e foreign) (relay.Message, error) { return redis.Decode(e.fields("")) },
	"rabbitmq": func(e foreign) (relay.Message, error) {
		return rabbitmq.Decode(&amqp.Delivery{Headers: e.fields("cloudEvents_")})
	},
	"kafka": func(e foreign) (relay.Message, error) {
		var r kgo.Record
		for name, value := range e {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "ce_" + name, Value: []byte(value)})
		}
		return kafka.Decode(&r)
	},
}

func TestDecodersRequireAttributes(t *testing.T) {
	whole := foreign{"specversion": "1.0", "id": uuid.NewString(), "source": "/shop", "type": "order.placed"}
	for decoder, decode := range decoders {
		for name := range whole {
			absent, empty := maps.Clone(whole), maps.Clone(whole)
			delete(absent, name)
			empty[name] = ""
			for _, e := range []foreign{absent, empty} {
				if _, err := decode(e); err == nil || !strings.Contains(err.Error(), "attribute "+name) {
					t.Errorf("%s: decoding %v returned %v, want an error about attribute %s", decoder, e, err, name)
				}
			}
		}
	}
}

// Each order is handled once, even if several brokers deliver it.
func TestForeignOrdersAreNoDuplicates(t *testing.T) {
	db, err := sqlite.Open(filepath.Join(t.TempDir(), "billing.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	box, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := box.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	in, err := inbox.New(sqlite.New(), inbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for _, source := range []string{"/shop", "/till"} {
		for _, id := range []string{"1", "2", "order-1", uuid.NewString()} {
			effects := 0
			for decoder, decode := range decoders {
				m, err := decode(foreign{"specversion": "1.0", "id": id, "source": source, "type": "order.placed"})
				if err == nil {
					_, err = in.Handle(t.Context(), db, "billing", m.ID.String(), func(context.Context, *sql.Tx) error {
						effects++
						return nil
					})
				}
				if err != nil {
					t.Errorf("%s, order %s of %s: %v", decoder, id, source, err)
				}
			}
			if effects != 1 {
				t.Errorf("order %s of %s had %d effects, want 1", id, source, effects)
			}
		}
	}
}

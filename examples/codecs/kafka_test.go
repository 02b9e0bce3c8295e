package codecs

import (
	"context"
	"database/sql"
	"encoding/json"
	"net/http"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/examples/producer/orderpb"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

func TestKafka(t *testing.T) {
	b := startKafka(t)
	for name, test := range map[string]func(*testing.T, *pipeline){
		"Protobuf":             protobufArrives,
		"Confluent reads ours": confluentReadsOurs,
		"we read Confluent's":  weReadConfluents,
		"registry outage":      outageKillsNothing,
		"bad payload":          badPayloadIsDead,
	} {
		t.Run(name, func(t *testing.T) { test(t, newPipeline(t, b)) })
	}
}

func protobufArrives(t *testing.T, p *pipeline) {
	paid := outbox.Event[*orderpb.Payment]{Topic: p.topic, Type: "order.paid", Codec: Protobuf[*orderpb.Payment]{}}
	sent := []*orderpb.Payment{{OrderId: "order-42", Cents: 700}, {}, nil}
	handled := make(chan *orderpb.Payment, len(sent))
	consumer.Handle(p.consumer, paid, func(_ context.Context, _ *sql.Tx, payment *orderpb.Payment) error {
		handled <- payment
		return nil
	})
	for _, payment := range sent {
		m, err := paid.Message("AAAA", payment) // the keys of this topic are in base64
		check(t, err)
		p.send(m)
	}
	p.consume()
	await.True(t, "all payments", func() bool { return len(handled) == len(sent) })
	for _, want := range sent {
		got := <-handled
		if !proto.Equal(got, want) { // it tells nil from empty
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func confluentReadsOurs(t *testing.T, p *pipeline) {
	p.change(4711, &Customer{"Zoë", "pro"}) // this key is not UTF-8
	p.change(2, &Customer{"Bo", "free"})
	p.change(2, nil)
	equal(t, confluent(t, nil, "read", p.address, p.registry.URL(), p.topic), `[4711, {"name": "Zo\u00eb", "plan": "pro"}]
[2, {"name": "Bo", "plan": "free"}]
[2, null]
`)
}

func weReadConfluents(t *testing.T, p *pipeline) {
	const (
		older = `{"type": "record", "name": "Customer", "fields": [{"name": "name", "type": "string"}]}`
		newer = `{"type": "record", "name": "Customer", "fields": [
			{"name": "age", "type": "int", "default": 0},
			{"name": "plan", "type": "string", "default": "free"},
			{"name": "name", "type": "string"}
		]}`
	)
	p.change(4711, &Customer{"Zoë", "pro"})
	p.consume()
	p.awaitCustomers("4711 Zoë pro")

	records, err := json.Marshal([]struct {
		KeySchema   string
		Key         int64
		ValueSchema string
		Value       map[string]any
	}{
		{idSchema.String(), 1, older, map[string]any{"name": "Ann"}},
		{idSchema.String(), 2, customerSchema.String(), map[string]any{"name": "Bo", "plan": "pro"}},
		{idSchema.String(), 3, newer, map[string]any{"name": "Cy", "plan": "team", "age": 30}},
		{idSchema.String(), 4711, newer, nil},
	})
	check(t, err)
	confluent(t, records, "write", p.address, p.registry.URL(), p.topic)
	p.awaitCustomers("1 Ann free, 2 Bo pro, 3 Cy team")

	p.change(2, nil)
	p.awaitCustomers("1 Ann free, 3 Cy team")
	if second, ok := p.registry.GetSchema(p.topic+"-key", 2); ok {
		t.Errorf("Confluent's keys differ from ours, since they have the schema %s", second.Schema.Schema)
	}
}

func outageKillsNothing(t *testing.T, p *pipeline) {
	p.registry.failWith(http.StatusServiceUnavailable)
	p.change(1, &Customer{"Ann", "free"})
	p.change(1, &Customer{"Ann", "pro"})
	p.consume()
	await.True(t, "more failures than a message has attempts", func() bool {
		if p.dead() > 0 {
			t.Fatal("the outage made a message dead")
		}
		return p.registry.failures.Load() > 3*maxAttempts
	})
	p.registry.ClearInterceptors()
	p.awaitCustomers("1 Ann pro")
}

func badPayloadIsDead(t *testing.T, p *pipeline) {
	key, err := EncodeKey(p.customers.keys, 2)
	check(t, err)
	p.send(outbox.Message{Topic: p.topic, Type: p.topic, Key: key, Payload: []byte("not Avro")})
	p.change(1, &Customer{"Ann", "pro"})
	p.consume()
	p.awaitCustomers("1 Ann pro")
	await.True(t, "a dead message", func() bool { return p.dead() == 1 })
}

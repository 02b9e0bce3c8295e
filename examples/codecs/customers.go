package codecs

import (
	"context"
	"database/sql"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
)

// Customer is a record's value. Its key is the customer's id.
type Customer struct {
	Name string `avro:"name"`
	Plan string `avro:"plan"`
}

var (
	idSchema       = avro.MustParse(`{"type":"long"}`)
	customerSchema = avro.MustParse(`{"type": "record", "name": "Customer", "fields": [
		{"name": "name", "type": "string"},
		{"name": "plan", "type": "string", "default": "free"}
	]}`)
)

// Customers writes and reads a Kafka topic whose keys and values are in Avro.
type Customers struct {
	// Changed carries a customer, or nil for a deleted one.
	Changed outbox.Event[*Customer]

	keys   *Avro[int64]
	values *Avro[Customer]
}

// NewCustomers returns the codecs and the event for a topic.
func NewCustomers(registry *sr.Client, topic string) *Customers {
	keys := NewAvro[int64](registry, idSchema)
	values := NewAvro[Customer](registry, customerSchema)
	// Other producers' plain records get their topic as their type.
	changed := outbox.Event[*Customer]{Topic: topic, Type: topic, Codec: values}
	return &Customers{Changed: changed, keys: keys, values: values}
}

// Register adds both schemas to the registry, under Confluent's default subjects. A producer calls it when it starts.
func (c *Customers) Register(ctx context.Context) error {
	if err := c.keys.Register(ctx, c.Changed.Topic+"-key"); err != nil {
		return err
	}
	return c.values.Register(ctx, c.Changed.Topic+"-value")
}

// Enqueue announces a customer's new state, or with nil its deletion.
func (c *Customers) Enqueue(ctx context.Context, box *outbox.Outbox, tx *sql.Tx, id int64, customer *Customer) error {
	key, err := EncodeKey(c.keys, id)
	if err != nil {
		return err
	}
	_, err = c.Changed.Enqueue(ctx, box, tx, key, customer)
	return err
}

// Mirror is a handler for Changed that keeps a copy of all customers.
func (c *Customers) Mirror(ctx context.Context, tx *sql.Tx, customer *Customer) error {
	id, err := DecodeKey(c.keys, consumer.Message(ctx).Key)
	if err != nil {
		return err
	}
	if customer == nil {
		_, err = tx.ExecContext(ctx, "DELETE FROM customers WHERE id = $1", id)
		return err
	}
	_, err = tx.ExecContext(ctx, `INSERT INTO customers (id, name, plan) VALUES ($1, $2, $3)
		ON CONFLICT (id) DO UPDATE SET name = $2, plan = $3`, id, customer.Name, customer.Plan)
	return err
}

package codecs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/relay"
)

// Avro is a codec for *T in Confluent's framing: a zero byte, the id of the writer's schema in four bytes,
// and then the data. A nil pointer stands for a tombstone.
type Avro[T any] struct {
	registry *sr.Client
	schema   *avro.Schema
	id       int      // of schema; 0 until it is registered
	readers  sync.Map // from the id of a writer's schema to the *avro.Schema that reads its data
}

var framing sr.ConfluentHeader

// NewAvro returns a codec for the schema of T. It does not call the registry.
func NewAvro[T any](registry *sr.Client, schema *avro.Schema) *Avro[T] {
	return &Avro[T]{registry: registry, schema: schema}
}

// Register adds the schema to a subject, unless it is there already. A producer calls it once, before it
// uses the codec, so that no transaction waits for the registry.
func (a *Avro[T]) Register(ctx context.Context, subject string) error {
	const automatic = -1 // the registry chooses the id and the version
	id, err := a.registry.RegisterSchema(ctx, subject, sr.Schema{Schema: a.schema.String()}, automatic, automatic)
	if err != nil {
		return fmt.Errorf("register %s: %w", subject, err)
	}
	a.id = id
	return nil
}

// ContentType returns a media type for Avro.
func (*Avro[T]) ContentType() string { return "application/avro" }

// Encode returns the payload for a value. It fails before [Avro.Register].
func (a *Avro[T]) Encode(value *T) ([]byte, error) {
	if a.id == 0 {
		return nil, errors.New("the schema has no id: call Register first")
	}
	if value == nil {
		return nil, nil
	}
	header, err := framing.AppendEncode(nil, a.id, nil)
	if err != nil {
		return nil, err
	}
	payload, err := a.schema.AppendEncode(header, value)
	if err != nil {
		return nil, misfit(a.id, err)
	}
	return payload, nil
}

// Decode reads a payload that was written with any compatible schema.
func (a *Avro[T]) Decode(payload []byte) (*T, error) {
	if len(payload) == 0 {
		return nil, nil
	}
	id, data, err := framing.DecodeID(payload)
	if err != nil || id < 1 || id > math.MaxInt32 {
		return nil, errors.New("the payload does not begin with a schema id")
	}
	reader, err := a.reader(id)
	if err != nil {
		return nil, fmt.Errorf("schema %d: %w", id, err)
	}
	value := new(T)
	rest, err := reader.Decode(data, value)
	if err != nil {
		return nil, misfit(id, err)
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("the payload is longer than schema %d describes", id)
	}
	return value, nil
}

// reader returns the schema that reads a writer's data as T. It keeps the result, since an id's schema never changes.
func (a *Avro[T]) reader(id int) (*avro.Schema, error) {
	if known, ok := a.readers.Load(id); ok {
		return known.(*avro.Schema), nil
	}
	writer, err := a.fetch(id)
	if err != nil {
		return nil, err
	}
	reader, err := avro.Resolve(writer, a.schema)
	if err != nil {
		return nil, err
	}
	a.readers.Store(id, reader)
	return reader, nil
}

// fetch asks the registry for a schema. The client's own timeout limits the wait.
func (a *Avro[T]) fetch(id int) (*avro.Schema, error) {
	found, err := a.registry.SchemaByID(context.Background(), id)
	if isUnknownID(err) {
		// This node of the registry may lag. Each retry uses an attempt, so a wrong id ends as a dead letter.
		return nil, relay.RetryAfter(err, time.Second)
	}
	if err != nil {
		return nil, consumer.Unavailable(describe(err))
	}
	return avro.Parse(found.Schema)
}

// isUnknownID reports whether the registry has no such schema. A 404 without this code may come from a proxy.
func isUnknownID(err error) bool {
	answer, ok := errors.AsType[*sr.ResponseError](err)
	return ok && answer.ErrorCode == sr.ErrSchemaNotFound.Code
}

// describe adds the status to a registry's error, whose text may be empty.
func describe(err error) error {
	if answer, ok := errors.AsType[*sr.ResponseError](err); ok {
		return fmt.Errorf("the registry answered %d: %w", answer.StatusCode, err)
	}
	return err
}

// misfit replaces an error of package avro, which may quote the data.
func misfit(id int, err error) error {
	if mismatch, ok := errors.AsType[*avro.SemanticError](err); ok {
		return fmt.Errorf("field %q does not fit schema %d", mismatch.Field, id)
	}
	return fmt.Errorf("the data does not fit schema %d", id)
}

package outbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"

	"github.com/google/uuid"
)

// Event ties a message type to the Go type of its payload. Declare it once, and use it both to
// enqueue and, with package consumer, to handle:
//
//	var OrderPlaced = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}
type Event[T any] struct {
	// Topic and Type are those of [Message]. A consumer needs only Type.
	Topic, Type string
	// Codec converts the payload. Default: JSON, by package encoding/json. That decodes an
	// empty payload, such as a Kafka tombstone, as nil if T can be nil.
	Codec Codec[T]
}

// Codec converts values to payloads and back. Its errors are logged, so they must not quote the payload.
//
// If Decode fails, a consumer makes the message dead. If the failure may pass, as an outage of a
// schema registry does, mark the error with consumer.Unavailable or consumer.RetryLater.
type Codec[T any] interface {
	// ContentType returns the media type of the payloads.
	ContentType() string
	Encode(value T) ([]byte, error)
	Decode(payload []byte) (T, error)
}

// Enqueue writes one message in tx and returns its id; see [Outbox.Enqueue]. To set other fields, or to write
// several messages at once, use [Event.Message].
func (e Event[T]) Enqueue(ctx context.Context, o *Outbox, tx Tx, key string, value T) (uuid.UUID, error) {
	m, err := e.Message(key, value)
	if err != nil {
		return uuid.Nil, fmt.Errorf("enqueue: %w", err)
	}
	ids, err := o.Enqueue(ctx, tx, m)
	if err != nil {
		return uuid.Nil, err
	}
	return ids[0], nil
}

// Message returns a message that carries value. If value cannot be encoded, the error is an [*InvalidError].
func (e Event[T]) Message(key string, value T) (Message, error) {
	payload, err := e.codec().Encode(value)
	if err != nil {
		return Message{}, &InvalidError{Field: "payload", Reason: "cannot be encoded: " + err.Error(), cause: err}
	}
	return Message{Topic: e.Topic, Key: key, Type: e.Type, ContentType: e.codec().ContentType(), Payload: payload}, nil
}

// Decode returns the value in a payload.
func (e Event[T]) Decode(payload []byte) (T, error) {
	value, err := e.codec().Decode(payload)
	if err != nil {
		return value, fmt.Errorf("payload does not decode as %T: %w", value, err)
	}
	return value, nil
}

func (e Event[T]) codec() Codec[T] {
	if e.Codec != nil {
		return e.Codec
	}
	return jsonCodec[T]{}
}

type jsonCodec[T any] struct{}

func (jsonCodec[T]) ContentType() string { return defaultContentType }

func (jsonCodec[T]) Encode(value T) ([]byte, error) { return json.Marshal(value) }

func (jsonCodec[T]) Decode(payload []byte) (value T, err error) {
	if len(payload) == 0 {
		return value, checkEmpty(reflect.TypeFor[T]())
	}
	err = json.Unmarshal(payload, &value)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return value, fmt.Errorf("invalid JSON at byte %d of %d", syntax.Offset, len(payload))
	}
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return value, fmt.Errorf("the value before byte %d, in field %q, does not fit %v", mismatch.Offset, mismatch.Field, mismatch.Type)
	}
	if err != nil {
		return value, errors.New(quoted.ReplaceAllString(err.Error(), `"…"`))
	}
	return value, nil
}

// checkEmpty returns an error if the zero value of t could be mistaken for data.
func checkEmpty(t reflect.Type) error {
	if t == reflect.TypeFor[struct{}]() {
		return nil
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface:
		return nil
	default:
		return fmt.Errorf("it is empty: to get a tombstone as nil, use Event[*%v]", t)
	}
}

// quoted matches the parts of an error that may repeat the payload.
var quoted = regexp.MustCompile(`"(\\.|[^"\\])*"`)

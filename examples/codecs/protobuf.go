package codecs

import "google.golang.org/protobuf/proto"

// Protobuf is a codec for a pointer to any generated message type. A nil pointer stands for a tombstone.
type Protobuf[T proto.Message] struct{}

// ContentType returns Protobuf's media type.
func (Protobuf[T]) ContentType() string { return "application/protobuf" }

// Encode returns nil only for a nil value.
func (Protobuf[T]) Encode(value T) ([]byte, error) { return proto.Marshal(value) }

// Decode returns nil only for a nil payload. An empty one is a message whose fields all have their defaults.
func (Protobuf[T]) Decode(payload []byte) (T, error) {
	var none T
	if payload == nil {
		return none, nil
	}
	value := none.ProtoReflect().New().Interface().(T)
	err := proto.Unmarshal(payload, value)
	return value, err
}

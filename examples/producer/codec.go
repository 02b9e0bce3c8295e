package main

import "google.golang.org/protobuf/proto"

// Protobuf is a codec for any generated message type.
type Protobuf[T proto.Message] struct{}

func (Protobuf[T]) ContentType() string { return "application/protobuf" }

func (Protobuf[T]) Encode(value T) ([]byte, error) { return proto.Marshal(value) }

func (Protobuf[T]) Decode(payload []byte) (T, error) {
	var zero T
	value := zero.ProtoReflect().New().Interface().(T)
	err := proto.Unmarshal(payload, value)
	return value, err
}

// Package codecs shows two kinds of outbox.Codec to copy into a service: [Protobuf], and [Avro] with a
// schema registry. docs/produce/codecs.md explains them.
package codecs

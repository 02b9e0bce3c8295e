// Package codecs shows two kinds of outbox.Codec to copy into a service: [Protobuf], and [Avro] with a
// schema registry. docs/codecs.md explains them.
package codecs

// Package codecs shows two kinds of outbox.Codec to copy into a service: [Protobuf], and [Avro] with a
// schema registry. docs/produce/codecs.md explains them.
//
// To run the tests, install Java 25, Maven 3.10 and Python 3.15 with pip, and run: make examples MODULES=examples/codecs
package codecs

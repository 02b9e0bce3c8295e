package receive

import (
	"context"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/relay"
)

// Middleware surrounds the storing of each batch that a source takes, for example for logs or metrics. It passes ctx,
// or a context derived from it, and the deliveries to next, and returns next's error. If it returns nil, the source
// acknowledges all deliveries. Calls may run concurrently.
//
// After an error the source connects again, but not before the delay of [relay.RetryAfter]. After a [relay.Permanent] error,
// the middleware instead gets each delivery alone. One that it refuses in that way is stored as dead, and holds its key.
//
// It should not drop deliveries or change their ids, since a source may take that for a loss.
//
// On Kafka, NATS and Redis, middleware costs a second transaction for each batch.
type Middleware func(ctx context.Context, deliveries []Delivery, next func(context.Context, []Delivery) error) error

// store passes deliveries through m to next.
func (m Middleware) store(ctx context.Context, deliveries []Delivery, next func(context.Context, []Delivery) error) error {
	err := m(ctx, slices.Clone(deliveries), next) // a copy, since the source may use the deliveries afterwards
	if !relay.IsPermanent(err) {
		return err
	}
	if len(deliveries) == 1 {
		d := deliveries[0]
		d.refused = fmt.Errorf("middleware has refused it, and a requeue does not ask again: discard it, and catch up with --refused if you need it: %w", err)
		return next(ctx, []Delivery{d})
	}
	for one := range slices.Chunk(deliveries, 1) {
		if err := m.store(ctx, one, next); err != nil {
			return err
		}
	}
	return nil
}

// Wrap returns a source that stores the deliveries of s through m. It keeps the description of s, and the optional
// interfaces of s and of its sink. It returns nil if s is nil, and s if m is nil.
func Wrap(s Source, m Middleware) Source {
	if s == nil || m == nil {
		return s
	}
	return &wrappedSource{Source: s, middleware: m}
}

type wrappedSource struct {
	Source
	middleware Middleware
}

func (w *wrappedSource) Unwrap() Source { return w.Source }

func (w *wrappedSource) Receive(ctx context.Context, sink Sink) error {
	wrapped := &wrappedSink{Sink: sink, middleware: w.middleware}
	if insister, ok := sink.(Insister); ok {
		return w.Source.Receive(ctx, &insistingSink{wrappedSink: wrapped, insister: insister})
	}
	return w.Source.Receive(ctx, wrapped)
}

type wrappedSink struct {
	Sink
	middleware Middleware
}

func (w *wrappedSink) Unwrap() Sink { return w.Sink }

func (w *wrappedSink) Store(ctx context.Context, deliveries []Delivery) error {
	return w.middleware.store(ctx, deliveries, w.Sink.Store)
}

type insistingSink struct {
	*wrappedSink
	insister Insister
}

func (w *insistingSink) Insist(ctx context.Context, deliveries []Delivery) error {
	return w.middleware.store(ctx, deliveries, w.insister.Insist)
}

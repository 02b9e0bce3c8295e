package receive

import (
	"context"
	"slices"
)

// Middleware surrounds the storing of each batch that a source takes, for example for logs or metrics. It passes ctx,
// or a context derived from it, and the deliveries to next, and returns next's error. If it returns nil, the source
// acknowledges all deliveries. Calls may run concurrently.
//
// It should not drop deliveries or change their ids, since a source may take that for a loss.
type Middleware func(ctx context.Context, deliveries []Delivery, next func(context.Context, []Delivery) error) error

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

// Store gives the middleware its own list, since the source may use the deliveries afterwards.
func (w *wrappedSink) Store(ctx context.Context, deliveries []Delivery) error {
	return w.middleware(ctx, slices.Clone(deliveries), w.Sink.Store)
}

type insistingSink struct {
	*wrappedSink
	insister Insister
}

func (w *insistingSink) Insist(ctx context.Context, deliveries []Delivery) error {
	return w.middleware(ctx, slices.Clone(deliveries), w.insister.Insist)
}

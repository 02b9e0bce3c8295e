package telemetry

import (
	"context"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// name returns the attribute for Config.Outbox, or none if that is empty. The instruments below
// add it to their measurements.
func (c Config) name() []attribute.KeyValue {
	if c.Outbox == "" {
		return nil
	}
	return []attribute.KeyValue{attribute.String("outbox", c.Outbox)}
}

type namedCounter struct {
	metric.Int64Counter
	name metric.AddOption
}

func (n namedCounter) Add(ctx context.Context, v int64, options ...metric.AddOption) {
	n.Int64Counter.Add(ctx, v, append(slices.Clip(options), n.name)...)
}

type namedUpDown struct {
	metric.Int64UpDownCounter
	name metric.AddOption
}

func (n namedUpDown) Add(ctx context.Context, v int64, options ...metric.AddOption) {
	n.Int64UpDownCounter.Add(ctx, v, append(slices.Clip(options), n.name)...)
}

type namedHistogram struct {
	metric.Float64Histogram
	name metric.RecordOption
}

func (n namedHistogram) Record(ctx context.Context, v float64, options ...metric.RecordOption) {
	n.Float64Histogram.Record(ctx, v, append(slices.Clip(options), n.name)...)
}

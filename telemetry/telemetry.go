package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.30.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/outbox-suite/outbox"
)

// scope names the instrumentation.
const scope = "github.com/outbox-suite/outbox/telemetry"

// schemaURL names the version of the conventions that metrics and spans follow. The imported semconv package is older,
// so that services need not upgrade OpenTelemetry. The names used here are the same in both versions.
const schemaURL = "https://opentelemetry.io/schemas/1.41.0"

// other is the attribute value for topics and destinations that have no series of their own.
const other = "_OTHER"

// Config configures the instrumentation. The zero value works.
type Config struct {
	// TracerProvider makes the spans. Default: the global one.
	TracerProvider trace.TracerProvider
	// MeterProvider makes the instruments. Default: the global one.
	MeterProvider metric.MeterProvider
	// Propagator reads a message's trace context from its headers, and [Config.Inject] writes it with the same one. For
	// baggage, use one that includes [propagation.Baggage]. Default: W3C traceparent only.
	Propagator propagation.TextMapPropagator
	// Outbox is the value of the attribute "outbox" on all metrics and spans. Set it if a process
	// serves several outboxes. Default: none, or with [WatchConsumer] the consumer's name.
	Outbox string
	// System is the attribute messaging.system, for example kafka or rabbitmq.
	// Default: outbox.
	System string
	// Destination returns the broker's name for a topic, for example with the publisher's
	// prefix. It is the attribute messaging.destination.name. Where the two differ, the
	// topic is in outbox.topic. Default: the topic.
	Destination func(topic string) string
	// ServerAddress and ServerPort are the span attributes server.address and server.port.
	// Default: none.
	ServerAddress string
	ServerPort    int
	// Topics lists the topics that get their own series in two counters, two
	// histograms and outbox.undelivered.age. All others share one, named _OTHER. The attribute is
	// messaging.destination.name on the metrics of attempts, calls and latency. Default: none.
	Topics []string
	// Keys puts keys into traces; they may be personal data. Default: their hashes.
	Keys bool
	// StatsEvery is the minimum interval between counts of the tables. Slow counts run
	// less often, so successful ones take at most 5% of the time. Default: 15s.
	StatsEvery time.Duration
	// StatsTimeout bounds one count. Default: 5s.
	StatsTimeout time.Duration
	// StatsLimit is where counting stops, for each state. Default: 100000, which keeps
	// it cheap with any backlog.
	StatsLimit int64
}

const (
	defaultSystem       = "outbox"
	defaultStatsEvery   = 15 * time.Second
	defaultStatsTimeout = 5 * time.Second
	defaultStatsLimit   = 100_000
)

func (c Config) withDefaults() (Config, error) {
	var errs []error
	c.TracerProvider = cmp.Or(c.TracerProvider, otel.GetTracerProvider())
	c.MeterProvider = cmp.Or(c.MeterProvider, otel.GetMeterProvider())
	c.Propagator = c.propagator()
	c.System = cmp.Or(c.System, defaultSystem)
	if c.Destination == nil {
		c.Destination = func(topic string) string { return topic }
	}
	duration := func(name string, v *time.Duration, def time.Duration) {
		*v = cmp.Or(*v, def)
		if *v < 0 {
			errs = append(errs, fmt.Errorf("%s must be positive, got %v", name, *v))
		}
	}
	duration("Config.StatsEvery", &c.StatsEvery, defaultStatsEvery)
	duration("Config.StatsTimeout", &c.StatsTimeout, defaultStatsTimeout)
	c.StatsLimit = cmp.Or(c.StatsLimit, defaultStatsLimit)
	if c.StatsLimit < 0 {
		errs = append(errs, fmt.Errorf("Config.StatsLimit must be positive, got %d", c.StatsLimit))
	}
	if err := errors.Join(errs...); err != nil {
		return c, fmt.Errorf("%w: %w", outbox.ErrInvalid, err)
	}
	return c, nil
}

// Inject copies the trace context of ctx into a message's headers. Use it as outbox.Config.Inject.
func (c Config) Inject(ctx context.Context, headers map[string]string) {
	c.propagator().Inject(ctx, propagation.MapCarrier(headers))
}

func (c Config) propagator() propagation.TextMapPropagator {
	if c.Propagator == nil {
		return propagation.TraceContext{}
	}
	return c.Propagator
}

func (c Config) meter() meter {
	return meter{Meter: c.MeterProvider.Meter(scope, metric.WithSchemaURL(schemaURL)), name: c.name()}
}

// meter makes instruments and keeps the errors.
type meter struct {
	metric.Meter
	name []attribute.KeyValue // added to every measurement
	err  error
}

func (m *meter) counter(name, unit, description string) metric.Int64Counter {
	c, err := m.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(description))
	m.err = errors.Join(m.err, err)
	if m.name != nil {
		return namedCounter{c, with(m.name...)}
	}
	return c
}

func (m *meter) upDown(name, unit, description string) metric.Int64UpDownCounter {
	c, err := m.Int64UpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(description))
	m.err = errors.Join(m.err, err)
	if m.name != nil {
		return namedUpDown{c, with(m.name...)}
	}
	return c
}

func (m *meter) histogram(name, description string, bounds ...float64) metric.Float64Histogram {
	h, err := m.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(description), metric.WithExplicitBucketBoundaries(bounds...))
	m.err = errors.Join(m.err, err)
	if m.name != nil {
		return namedHistogram{h, with(m.name...)}
	}
	return h
}

func (m *meter) gauge(name, unit, description string) metric.Int64ObservableGauge {
	g, err := m.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(description))
	m.err = errors.Join(m.err, err)
	return g
}

func (m *meter) age(name, description string) metric.Float64ObservableGauge {
	return m.floatGauge(name, "s", description)
}

func (m *meter) floatGauge(name, unit, description string) metric.Float64ObservableGauge {
	g, err := m.Float64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(description))
	m.err = errors.Join(m.err, err)
	return g
}

// destinationOf returns the attributes of a topic that the broker knows as name.
func destinationOf(topic, name string) []attribute.KeyValue {
	attributes := []attribute.KeyValue{semconv.MessagingDestinationName(name)}
	if name != topic {
		attributes = append(attributes, attribute.String("outbox.topic", topic))
	}
	return attributes
}

// number returns 1 for true and 0 for false.
func number(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// with returns a reusable set of attributes.
func with(attributes ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributeSet(attribute.NewSet(attributes...))
}

package telemetry

import (
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/outbox-suite/outbox"
)

// controlGauges reports an outbox's pauses and paces.
type controlGauges struct {
	pauses, paces metric.Float64ObservableGauge
	unaware       metric.Int64ObservableGauge
}

func newControlGauges(m *meter) controlGauges {
	return controlGauges{
		pauses:  m.age("outbox.pause.age", "How long a scope has been paused, and whether the pause ends by itself. An empty topic, type or destination matches all."),
		paces:   m.floatGauge("outbox.pace.rate", "{message}", "The most messages per second of a scope. An empty topic, type or destination matches all."),
		unaware: m.gauge("outbox.relays.unaware", "{relay}", "Relays that ignore the pauses, paces and longest ages; 0 while there are none."),
	}
}

func (g controlGauges) observe(observer metric.Observer, r *reading, name metric.MeasurementOption) {
	for _, c := range r.controls {
		scope := with(attribute.String("topic", c.Topic), attribute.String("type", c.Type), attribute.String("destination", c.Destination))
		if c.Paused {
			observer.ObserveFloat64(g.pauses, c.Since.Seconds(), scope, with(attribute.Bool("ends", c.Left > 0)), name)
		}
		if c.Rate > 0 {
			observer.ObserveFloat64(g.paces, c.Rate, scope, name)
		}
	}
	observer.ObserveInt64(g.unaware, int64(len(r.obedience.Unaware)), name)
}

// intended reports whether w is a retry that the controls explain. A message comes off its shelf as a retry with its full age.
func (r *reading) intended(w outbox.Wait) bool {
	return w.State == outbox.Retry && slices.Contains(r.explained, w.Topic)
}

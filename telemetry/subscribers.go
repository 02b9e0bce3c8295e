package telemetry

import (
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// subscriberGauges reports an outbox's subscribers. An outbox that has not enabled them has no series.
type subscriberGauges struct {
	lag, lastRead, maxLag    metric.Float64ObservableGauge
	unread, overrun, unknown metric.Int64ObservableGauge
}

func newSubscriberGauges(m *meter) subscriberGauges {
	return subscriberGauges{
		lag:      m.age("outbox.subscriber.lag", "Age of the first message, of any topic, that a subscriber has not passed; 0 when there is none."),
		lastRead: m.age("outbox.subscriber.last_read.age", "Time since a subscriber's last report. An idle one reports every 30 seconds."),
		unread:   m.gauge("outbox.subscriber.unread", "{message}", fmt.Sprintf("Messages of all topics that a subscriber has not passed, counted up to %d.", outbox.DefaultCount)),
		overrun:  m.gauge("outbox.subscriber.overrun", "{subscriber}", "Whether the purge has deleted messages that a subscriber had not read: 1 or 0."),
		maxLag:   m.age("outbox.subscribers.max_lag", "How long the purge waits for a subscriber."),
		unknown:  m.gauge("outbox.subscribers.unknown", "{outbox}", "Whether the subscribers cannot be read: 1 or 0. outbox status shows the error."),
	}
}

func (g subscriberGauges) all() []metric.Observable {
	return []metric.Observable{g.lag, g.lastRead, g.unread, g.overrun, g.maxLag, g.unknown}
}

// observe reports s, which is nil if the subscribers cannot be read.
func (g subscriberGauges) observe(observer metric.Observer, s *outbox.Subscribers, name metric.MeasurementOption) {
	if s == nil {
		observer.ObserveInt64(g.unknown, 1, name)
		return
	}
	if !s.Enabled {
		return
	}
	observer.ObserveInt64(g.unknown, 0, name)
	observer.ObserveFloat64(g.maxLag, s.MaxLag.Seconds(), name)
	for _, sub := range (statusreport.Subscribers{Subscribers: *s}).Readers() {
		of := with(attribute.String("subscriber", sub.Name))
		observer.ObserveFloat64(g.lag, sub.Lag.Seconds(), of, name)
		observer.ObserveFloat64(g.lastRead, sub.LastRead.Seconds(), of, name)
		observer.ObserveInt64(g.unread, sub.Unread, of, name)
		observer.ObserveInt64(g.overrun, number(sub.Overrun), of, name)
	}
}

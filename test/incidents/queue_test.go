package incidents

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// An exchange is a broker with a queue for each consumer. It forgets a message that the consumer has acknowledged.
type exchange struct {
	mu     sync.Mutex
	queues map[string][]receive.Delivery
}

func newExchange(consumers ...string) *exchange {
	e := &exchange{queues: make(map[string][]receive.Delivery)}
	for _, name := range consumers {
		e.queues[name] = nil
	}
	return e
}

func (e *exchange) Publish(_ context.Context, batch []relay.Message) []error {
	e.mu.Lock()
	defer e.mu.Unlock()
	errs := make([]error, len(batch))
	for i := range batch {
		m := &batch[i]
		d := receive.Delivery{Body: slices.Clone(m.Payload), Topic: m.Topic, Key: m.Key, ID: m.ID.String(), UniqueID: true}
		d.Attributes, errs[i] = cloudevents.Attributes(cloudevents.DefaultSource, m)
		for name := range e.queues {
			e.queues[name] = append(e.queues[name], d)
		}
	}
	return errs
}

func (*exchange) String() string { return "a queue" }

func (e *exchange) Receive(ctx context.Context, sink receive.Sink) error {
	for name := sink.Consumer(); ; {
		e.mu.Lock()
		batch := e.queues[name]
		e.mu.Unlock()
		sink.Waiting(int64(len(batch)))
		if len(batch) > 0 {
			if err := sink.Store(ctx, batch); err != nil {
				return err
			}
		}
		e.mu.Lock()
		e.queues[name] = e.queues[name][len(batch):]
		e.mu.Unlock()
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
}

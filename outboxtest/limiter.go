package outboxtest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

const (
	// maxFailures bounds the attempts of a handler whose MaxAttempts does not.
	maxFailures = 1000
	// Handlers may add maxAdded messages to their own outbox, and maxAddedEach for each that was there.
	maxAdded     = 1000
	maxAddedEach = 10
)

var errEndless = errors.New("the handlers keep enqueuing messages for their own consumer: end the chain, or give its messages a Delay")

// A limiter makes each run of a consumer's relay end. It postpones the messages that the relay would try for ever.
type limiter struct {
	tally       *tally
	maxMessages int64
}

func newLimiter(t *tally, s outbox.Stats) limiter {
	waiting := s.Ready + s.Scheduled + s.Retry + s.Shelved + s.Held
	return limiter{tally: t, maxMessages: waiting + maxAdded + maxAddedEach*waiting}
}

// publish is a [relay.Middleware].
func (l limiter) publish(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
	if l.tally.distinct() >= l.maxMessages {
		// Only an outage can be the result of a whole batch.
		return slices.Repeat([]error{postpone(relay.Unavailable(errEndless))}, len(messages))
	}
	errs := next.Publish(ctx, messages)
	for i, err := range errs {
		if costsNoAttempt(err) || l.tally.triesOf(messages[i].ID).count >= maxFailures {
			errs[i] = postpone(err)
		}
	}
	return errs
}

func costsNoAttempt(err error) bool {
	_, later := errors.AsType[*handling.LaterError](err)
	return later || relay.IsUnavailable(err)
}

// postpone leaves a failed message to the drainer's next round. A nil err stays nil.
func postpone(err error) error { return consumer.RetryLater(err, time.Hour) }

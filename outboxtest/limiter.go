package outboxtest

import (
	"context"
	"errors"
	"slices"
	"sync"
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
	tally  *tally
	outbox *outbox.Outbox

	mu          sync.Mutex
	maxMessages int64
	extended    bool
}

func newLimiter(ctx context.Context, t *tally, o *outbox.Outbox) *limiter {
	return &limiter{tally: t, outbox: o, maxMessages: maxAdded + allowance(ctx, o)}
}

// allowance counts the waiting messages, and those that their handlers may add.
func allowance(ctx context.Context, o *outbox.Outbox) int64 {
	s, _ := o.Stats(ctx) // the relay reports what is wrong with the database
	return (1 + maxAddedEach) * (s.Ready + s.Scheduled + s.Retry + s.Shelved + s.Held)
}

// exhausted reports whether the handlers have added too many messages. The
// first time, it allows for those that wait, since one handler may enqueue thousands.
func (l *limiter) exhausted(ctx context.Context) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tally.distinct() >= l.maxMessages && !l.extended {
		l.extended = true
		l.maxMessages += allowance(ctx, l.outbox)
	}
	return l.tally.distinct() >= l.maxMessages
}

// publish is a [relay.Middleware].
func (l *limiter) publish(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
	if l.exhausted(ctx) {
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

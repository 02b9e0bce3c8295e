// Package missing decides when a publisher gives up on a topic that its broker does not know.
// Brokers report the same error for a misspelled topic, a topic created a moment ago, and a topic
// whose server is restarting. Only the first error lasts, so the publisher waits for a grace period.
package missing

import (
	"cmp"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// DefaultGrace is how long a topic may be missing before its messages are dead.
const DefaultGrace = 45 * time.Second

// Forever is the default grace period of a cloud's broker. It calls a topic missing if the region, the
// account or a right is wrong, and such a mistake must not make every message dead.
const Forever time.Duration = math.MaxInt64

// forgetAfter, plus the grace period, is how long a topic is remembered after it was last reported
// missing. A later report starts a new grace period, because the topic may have existed in between.
const forgetAfter = 2 * time.Minute

// Topics tracks how long topics have been missing. The zero value is ready to use, and safe for
// concurrent use.
type Topics struct {
	// Grace replaces DefaultGrace if it is not 0. If it is negative, messages fail permanently at once.
	Grace time.Duration

	mu    sync.Mutex
	spans map[string]span
	swept time.Time
}

type span struct{ first, last time.Time }

// Missing records that the topic is missing. It marks err as [relay.Backpressure] during
// the grace period and as [relay.Permanent] after it.
func (t *Topics) Missing(topic string, err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, grace := time.Now(), cmp.Or(t.Grace, DefaultGrace)
	stale := func(_ string, s span) bool { return now.Sub(s.last)-forgetAfter > grace }
	if t.spans == nil {
		t.spans = make(map[string]span)
	}
	if now.Sub(t.swept) > forgetAfter {
		maps.DeleteFunc(t.spans, stale)
		t.swept = now
	}
	s, ok := t.spans[topic]
	if !ok || stale(topic, s) {
		s.first = now
	}
	s.last = now
	t.spans[topic] = s
	if now.Sub(s.first) >= grace {
		return relay.Permanent(err)
	}
	return relay.Backpressure(err)
}

// Found records that the topic exists.
func (t *Topics) Found(topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.spans, topic)
}

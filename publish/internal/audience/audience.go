// Package audience checks that a topic has a subscription, for a broker that would otherwise accept a message and drop it.
//
// A look at the subscriptions may fail or hang while publishing works. The last answer then holds. A topic that has
// never had an answer waits for one.
package audience

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

const (
	// doubtFor is the time between two looks at a topic that is not known to have a subscription.
	doubtFor = time.Second
	// briefWait is the wait for an answer that would only confirm the last.
	briefWait = time.Second
	// lookTimeout bounds a look, which outlives the calls that wait for it.
	lookTimeout = 10 * time.Second
	// maxTopics limits how many topics are remembered.
	maxTopics = 10_000
)

var errNoAnswer = errors.New("no answer")

// An Answer is the result of a look.
type Answer int

// These are the answers.
const (
	Unknown Answer = iota // the look has failed
	Heard                 // the topic has a subscription
	Unheard               // it has none, or does not exist
	Hidden                // the login may not look
)

// Topics remembers which topics have a subscription. It is safe for concurrent use.
type Topics struct {
	// Look asks the broker. Each answer but Heard comes with an error that explains it.
	Look func(ctx context.Context, topic string) (Answer, error)
	// Warn is called once for each topic that is published to after a look without an answer.
	Warn func(ctx context.Context, topic string, err error)
	// Trust is the time between two looks at a topic that is heard or hidden.
	Trust time.Duration

	mu     sync.Mutex
	topics map[string]*topic
}

type topic struct {
	known  Answer // the last answer other than Unknown
	last   Answer
	err    error     // goes with last
	until  time.Time // when the next look is due
	look   *look     // the one under way, or nil
	warned bool
}

type look struct {
	done    chan struct{}
	overdue time.Time // when calls stop waiting for it
}

// passes reports whether the topic's messages may be sent.
func (t *topic) passes() bool { return t.known == Heard || t.known == Hidden }

// Check returns nil if a topic's messages may be sent. Otherwise it returns the error that
// came with Unheard, that of ctx, or one that is [relay.Unavailable].
func (ts *Topics) Check(ctx context.Context, name string) error {
	t, l := ts.lookIfDue(ctx, name)
	if l != nil {
		select {
		case <-l.done:
		case <-time.After(time.Until(l.overdue)):
		case <-ctx.Done():
			return fmt.Errorf("list the subscriptions: %w: %w", errNoAnswer, context.Cause(ctx))
		}
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	switch {
	case t.last == Unheard:
		return t.err
	case !t.passes():
		return relay.Unavailable(fmt.Errorf("list the subscriptions: %w", t.err))
	case t.last != Heard && !t.warned:
		t.warned = true
		ts.Warn(ctx, name, t.err)
	}
	return nil
}

// lookIfDue starts a look at a topic if one is due. It returns the topic and any look under way.
func (ts *Topics) lookIfDue(ctx context.Context, name string) (*topic, *look) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.topics[name]
	if t == nil {
		if ts.topics == nil || len(ts.topics) >= maxTopics {
			ts.topics = make(map[string]*topic)
		}
		t = new(topic)
		ts.topics[name] = t
	}
	if t.look != nil || time.Now().Before(t.until) {
		return t, t.look
	}
	wait := lookTimeout // a look that is only slow must not fail messages
	if t.passes() {
		wait = briefWait
	}
	t.last, t.err = Unknown, errNoAnswer
	t.look = &look{make(chan struct{}), time.Now().Add(wait)}
	go ts.run(context.WithoutCancel(ctx), name, t)
	return t, t.look
}

// run makes a topic's look, and records the answer.
func (ts *Topics) run(ctx context.Context, name string, t *topic) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	answer, err := ts.Look(ctx, name)

	ts.mu.Lock()
	defer ts.mu.Unlock()
	t.last, t.err = answer, err
	if answer != Unknown {
		t.known = answer
	}
	t.until = time.Now().Add(doubtFor)
	if t.passes() {
		t.until = time.Now().Add(ts.Trust)
	}
	close(t.look.done)
	t.look = nil
}

// Forget drops what is known about a topic that has turned out to be missing. It comes back without subscriptions.
func (ts *Topics) Forget(name string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t := ts.topics[name]; t != nil {
		ts.topics[name] = &topic{warned: t.warned}
	}
}

package webhook

import (
	"context"
	"errors"
	"net/url"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// stayFor is how long a topic keeps its URL after a recall.
const stayFor = time.Second

// A chooser calls the function of [NewHosts]. That function may return another URL at each call, so
// the chooser makes sure that the relay sees the URL that a message gets.
type chooser struct {
	choose   func(topic string) string
	locating sync.Map       // by topic, the *url.URL that find is showing to the relay
	moved    memo[*url.URL] // by topic, the URL of a recalled message
}

// next returns the URL for a topic's next attempt.
func (c *chooser) next(topic string) (*url.URL, error) {
	if e, ok := c.moved.get(topic); ok {
		return e.value, nil
	}
	text := c.choose(topic)
	if text == "" {
		return nil, errors.New("it has no endpoint: name one, or correct the topic, then requeue the message")
	}
	return parse(text)
}

// current returns the URL that the relay should see.
func (c *chooser) current(topic string) (*url.URL, error) {
	if u, ok := c.locating.Load(topic); ok {
		return u.(*url.URL), nil
	}
	return c.next(topic)
}

// find recalls the message unless the relay has applied the controls of its URL's host.
func (c *chooser) find(ctx context.Context, topic string) (target, error) {
	u, err := c.next(topic)
	if err != nil {
		return target{}, relay.Permanent(err)
	}
	c.locating.Store(topic, u)
	defer c.locating.CompareAndDelete(topic, u)
	if !passthrough.Locate(ctx) {
		c.moved.keep(topic, u, stayFor) // otherwise alternating hosts would recall the message for ever
		return target{}, passthrough.ErrRecalled
	}
	return target{url: u}, nil
}

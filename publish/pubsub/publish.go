package pubsub

import (
	"context"
	"fmt"
	"sync"

	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// parallel limits the requests that a call has under way. A relay's call of 500 keys then takes two round trips.
const parallel = 256

// Publish sends the messages and waits until they are answered or ctx ends. Unanswered messages
// fail, but may still arrive.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	c := waves.NewCall("pubsub publisher", p.closed, messages)
	entries, topics := make([]entry, len(messages)), make(map[string]*topic)
	for i := range messages {
		var err error
		entries[i], err = p.encode(&messages[i])
		if err != nil {
			c.Settle(i, relay.Permanent(fmt.Errorf("pubsub publisher: topic %q: %w", messages[i].Topic, err)))
		} else if name := entries[i].topic; topics[name] == nil {
			topics[name] = &topic{name: name}
		}
	}
	return c.RunRequests(ctx, waves.Requests{
		Messages: maxMessages, Bytes: maxEntries, Parallel: parallel, Atomic: true,
		Describe: func(i int) (string, int) { return entries[i].topic + "/" + entries[i].key, entries[i].size() },
		Send: func(ctx context.Context, request []int) error {
			t := topics[entries[request[0]].topic]
			if err := p.send(ctx, c, t, entries, request); err != nil {
				return fmt.Errorf("pubsub publisher: topic %q: %w", t.name, err)
			}
			return nil
		},
	})
}

// A topic is a Pub/Sub topic in one call of Publish. The call's requests share one check of it.
type topic struct {
	name    string
	check   sync.Once
	checked error
}

// send publishes some of the entries in one request, and settles those that are accepted.
func (p *Publisher) send(ctx context.Context, c *waves.Call, t *topic, entries []entry, request []int) error {
	t.check.Do(func() { t.checked = p.check(ctx, t.name) })
	if t.checked != nil {
		return t.checked
	}
	request = c.Admit(ctx, request)
	if len(request) == 0 {
		return nil
	}
	var result struct{ MessageIDs []string }
	if err := p.api.call(ctx, topicPath(t.name)+":publish", publishRequest(entries, request), &result); err != nil {
		if status(err) == notFound {
			p.audience.Forget(t.name)
		}
		return p.explain(ctx, t.name, err)
	}
	if len(result.MessageIDs) != len(request) {
		return relay.Unavailable(fmt.Errorf("%s returned %d ids for %d messages: check the endpoint", p.api.host, len(result.MessageIDs), len(request)))
	}
	p.missing.Found(t.name)
	for _, i := range request {
		c.Settle(i, nil)
	}
	return nil
}

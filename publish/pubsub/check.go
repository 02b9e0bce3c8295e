package pubsub

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// These say how long the result of a check holds. A project has a small quota for such requests.
const (
	passHolds    = time.Minute
	failureHolds = time.Second
)

// maxChecks limits how many results a publisher remembers.
const maxChecks = 10_000

// checks remembers which topics have a subscription.
type checks struct {
	mu      sync.Mutex
	results map[string]result
}

type result struct {
	passed bool
	until  time.Time
}

func (c *checks) get(name string) result {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.results[name]
}

func (c *checks) set(name string, passed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.results == nil || len(c.results) >= maxChecks {
		c.results = make(map[string]result)
	}
	holds := failureHolds
	if passed {
		holds = passHolds
	}
	c.results[name] = result{passed, time.Now().Add(holds)}
}

func (c *checks) forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.results, name)
}

// check returns the outcome for a topic's messages if they must not be sent, because no subscription may get them.
func (p *Publisher) check(ctx context.Context, name string) error {
	last := p.checks.get(name)
	passed := last.passed
	if !time.Now().Before(last.until) {
		has, err := p.subscribed(ctx, name)
		switch {
		case err == nil, status(err) == notFound:
			passed = has
		case status(err) == denied: // Probe warns of that
			passed = true
		case passed && status(err) == exhausted: // publishing has another quota
		default:
			return outage(ctx, fmt.Errorf("list the subscriptions: %w", err))
		}
		p.checks.set(name, passed)
	}
	if !passed {
		return p.absent(name, "no such topic, or no subscription to it")
	}
	return nil
}

// subscribed reports whether a topic has a subscription.
func (p *Publisher) subscribed(ctx context.Context, name string) (bool, error) {
	var page struct {
		Subscriptions []string
		NextPageToken string
	}
	err := p.api.call(ctx, topicPath(name)+"/subscriptions?pageSize=1", nil, &page)
	return len(page.Subscriptions) > 0 || page.NextPageToken != "", err
}

// Probe checks the endpoint and the login. It warns if the endpoint may serve several regions, and if the login may
// not list a topic's subscriptions. For that it asks for the topic "outbox-probe", as Config.Topic maps it. That need not exist.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	const sample = "outbox-probe"
	name := p.cfg.Topic(sample)
	if checkName(name) != nil {
		name = sample
	}
	found := relay.Broker{Summary: fmt.Sprintf("Google Pub/Sub, project %s at %s", p.api.project, p.api.host)}
	_, err := p.subscribed(ctx, name)
	switch {
	case status(err) == denied:
		found.Warnings = append(found.Warnings, "the login may not list the subscriptions of every topic, "+
			"so it may not notice a topic that has none and drops its messages: grant pubsub.topics.get on the project")
	case err != nil && status(err) != notFound:
		return relay.Broker{}, fmt.Errorf("pubsub publisher: %w", err)
	}
	if strings.HasPrefix(p.api.base, "https:") && !regionalHost.MatchString(p.api.host) {
		found.Warnings = append(found.Warnings, "the endpoint names no region, and Pub/Sub keeps order only within one: make sure that it always leads to the same")
	}
	return found, nil
}

package pubsub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/publish/internal/audience"
	"github.com/outbox-suite/outbox/relay"
)

// trustFor is the time between two looks at a topic that has a subscription. A project has a small quota for such requests.
const trustFor = time.Minute

var errUnheard = errors.New("no such topic, or no subscription to it")

// check returns the outcome for a topic's messages if they must not be sent, because no subscription may get them.
func (p *Publisher) check(ctx context.Context, name string) error {
	err := p.audience.Check(ctx, name)
	if errors.Is(err, errUnheard) {
		return p.absent(name, err.Error())
	}
	return err
}

// look finds out whether Pub/Sub would accept a message for the topic and drop it.
func (p *Publisher) look(ctx context.Context, name string) (audience.Answer, error) {
	has, err := p.subscribed(ctx, name)
	switch {
	case err == nil && has:
		return audience.Heard, nil
	case err == nil, status(err) == notFound:
		return audience.Unheard, errUnheard
	case status(err) == invalid: // a publish would get the same answer, and its messages the blame
		return audience.Unheard, relay.Unavailable(fmt.Errorf("list the subscriptions: %w: check the project", err))
	case status(err) == denied:
		return audience.Hidden, fmt.Errorf("%w: grant pubsub.topics.get", err)
	default:
		return audience.Unknown, err
	}
}

func (p *Publisher) warnBlind(ctx context.Context, name string, err error) {
	const line = "the publisher cannot see whether a Pub/Sub topic has a subscription; without one, its messages are lost"
	cmp.Or(p.cfg.Logger, slog.Default()).WarnContext(ctx, line, "topic", name, "error", err)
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

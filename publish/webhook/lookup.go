package webhook

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// ErrGone says that an endpoint no longer exists. A lookup returns it; see [NewLookup]. It also matches the error of a 410 answer.
var ErrGone = errors.New("endpoint is gone")

// Endpoint is where the messages of a topic go.
type Endpoint struct {
	// URL is a URL as for [New]. An empty or invalid one fails the message permanently.
	URL string
	// Secrets sign the requests. Default: those of [Config].
	Secrets []string
	// ID is the endpoint's id; see Config.EndpointID, which is the default.
	ID string
	// Sign adds a signature of your own format to a request's header, just before the request is sent. It must
	// not change the body. An error is [relay.Backpressure], and must hold no secret. Default: none.
	Sign func(header http.Header, body []byte) error
}

// NewLookup returns a publisher that posts each message to the endpoint that lookup returns for its topic. It calls
// lookup concurrently, at each attempt and within that attempt's timeout, so lookup may query a database.
//
// The endpoints count as your customers', and get the minimal event; see Config.Minimal. That has no key, so a [Source]
// cannot keep the order. If they are your own services, set Config.Full.
//
// If lookup returns [ErrGone], the message is dead at once. Any other error, or an invalid secret or id, is [relay.Backpressure]:
// the topic waits, and loses no attempts. Errors are logged and stored, so they must hold no URL or secret.
//
// A topic may move to another host, but lookup must not alternate between hosts. The relay looks nothing up while a topic
// waits, so a Retry-After counts for an hour at most. A changed URL still waits until the old one's pause or Retry-After ends.
func NewLookup(lookup func(ctx context.Context, topic string) (Endpoint, error), cfg Config) (Hosts, error) {
	if lookup == nil {
		return Hosts{}, errors.New("webhook publisher: the lookup is nil")
	}
	if !cfg.Minimal && !cfg.Full && len(cfg.PlainHeaders) > 0 {
		return Hosts{}, errors.New("webhook publisher: NewLookup sends none of a message's headers by default: " +
			"leave out Config.PlainHeaders, or set Config.Full if the endpoints may see all keys, headers and counters")
	}
	cfg.Minimal = cfg.Minimal || !cfg.Full
	p, err := newPublisher(cfg)
	if err != nil {
		return Hosts{}, err
	}
	p.directory = &directory{lookup: lookup, keepFor: max(time.Hour, cfg.GonePause)}
	p.endpoint = p.directory.last
	p.urls.longestDelay = time.Hour
	return Hosts{p}, nil
}

// target is an [Endpoint] that is ready for use.
type target struct {
	url    *url.URL
	signer // the publisher's keys and id replace empty ones
}

// find returns the target of one attempt. Its errors are classified for the relay.
func (p *Publisher) find(ctx context.Context, topic string) (target, error) {
	switch {
	case p.directory != nil:
		return p.directory.find(ctx, topic)
	case p.chooser != nil:
		return p.chooser.find(ctx, topic)
	default:
		return target{url: p.url}, nil
	}
}

// A directory looks endpoints up. It remembers their URLs for Destination and Resume, which cannot wait for a lookup.
type directory struct {
	lookup  func(context.Context, string) (Endpoint, error)
	keepFor time.Duration
	found   memo[*url.URL] // by topic
}

// last returns the URL that was last found for a topic.
func (d *directory) last(topic string) (*url.URL, error) {
	e, ok := d.found.get(topic)
	if !ok {
		return nil, errors.New("it was not looked up lately")
	}
	return e.value, nil
}

func (d *directory) find(ctx context.Context, topic string) (target, error) {
	e, err := d.lookup(ctx, topic)
	if errors.Is(err, ErrGone) {
		return target{}, relay.Permanent(fmt.Errorf("%w: give another url and requeue the message, or discard it", err))
	}
	if err != nil {
		return target{}, relay.Backpressure(fmt.Errorf("look up its endpoint: %w", err))
	}
	u, err := parse(e.URL)
	if err != nil {
		return target{}, relay.Permanent(err)
	}
	keys, err := signingKeys(e.Secrets)
	if err := errors.Join(err, checkEndpointID("Endpoint.ID", e.ID)); err != nil {
		return target{}, relay.Backpressure(err)
	}
	return target{u, signer{keys, e.ID, e.Sign}}, d.announce(ctx, topic, u)
}

// announce makes u's host the topic's destination. It recalls the message unless the relay has applied that host's controls.
func (d *directory) announce(ctx context.Context, topic string, u *url.URL) error {
	d.found.keep(topic, u, d.keepFor)
	allowed := passthrough.Locate(ctx)
	latest, err := d.last(topic) // the relay may have seen the result of a concurrent lookup
	if !allowed || err != nil || latest.Host != u.Host {
		return passthrough.ErrRecalled
	}
	return nil
}

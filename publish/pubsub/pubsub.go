// Package pubsub publishes to topics of Google Cloud Pub/Sub, and receives from its subscriptions. It uses the
// REST API, and needs none of Google's libraries. A message is accepted when Pub/Sub has returned an id for it.
//
// # Login
//
// The caller gives an HTTP client that logs in. With the packages golang.org/x/oauth2 and golang.org/x/oauth2/google:
//
//	tokens, err := google.DefaultTokenSource(ctx, "https://www.googleapis.com/auth/cloud-platform")
//	if err != nil {
//		return err
//	}
//	client := &http.Client{Transport: &oauth2.Transport{Source: tokens, Base: pubsub.NewTransport()}}
//
// Only the client's transport is used, so a token never follows a redirect. A nil client sends no login, as suits an emulator.
//
// # What a consumer gets
//
// Each message is a CloudEvent 1.0 in binary mode. The data is the exact payload, and the attributes are those of
// package cloudevents with the prefix "ce-". The content type is the attribute "content-type".
//
// Pub/Sub takes 100 attributes of 1,024 bytes. An event that needs more goes in JSON form, with the content type
// [cloudevents.ContentType]. It still has ce-id, ce-source, ce-type, ce-subject and ce-topic, for filters. [Decode] reads both forms.
// In JSON form, the payload may have only about 5.6 MB, and a topic with a schema refuses the event.
//
// Pub/Sub drops no duplicates, so consumers need an inbox.
//
// # Order
//
// A message's key is its ordering key. Pub/Sub keeps a key's order within one topic and one region, and only for
// subscriptions that were created with message ordering. All relays of an outbox must therefore use the same region's endpoint.
//
// The publisher implements [relay.Orderer], so one call may hold several messages of a key.
//
// The empty key is sent as a hash, because Pub/Sub would take it for no key.
//
// # Throughput and cost
//
// Pub/Sub takes about 1 MB a second for each key. A request has one ordering key. So the publisher sends a request
// for each key, and up to 256 at a time in each call. Waiting messages of one key share a request, and so
// do messages without a key.
//
// # Topics without a subscription
//
// Pub/Sub accepts a message that no subscription gets, and drops it. So the publisher treats a topic without a subscription
// as missing. It checks each topic once a minute, if it has the permission pubsub.topics.get.
//
// # Receiving
//
// A [Source] pulls from a subscription that exists, and that all its instances share. It extends the deadline of the messages
// that it holds until they are stored, and never returns one. A failing database therefore does not move messages to a
// dead-letter topic. Pub/Sub does not report how many messages wait.
//
// An instance holds up to 2,000 messages. If it stops before they are stored, their keys wait for the subscription's
// acknowledgement deadline.
//
// The source refuses a subscription without message ordering. If it cannot read the settings at its start, it warns, pulls
// anyway, and checks them later. It reports a loss if the subscription is deleted, expires or is detached, if
// its topic is deleted, or if the consumer is further behind than the retention. It misses the loss if the subscription
// is created anew before it looks.
package pubsub

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/publish/internal/audience"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/missing"
)

// Config configures a publisher. The zero value works.
type Config struct {
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Topic maps a topic to the name of a Pub/Sub topic in the project. An invalid name fails the message permanently.
	// A name has 3 to 255 of a-z, A-Z, 0-9 and -_.~+%, with a letter first and not "goog". Default: the topic itself.
	Topic func(topic string) string
	// MissingGrace is how long a topic may be missing, or have no subscription. A negative value
	// refuses its messages at once. Default: no limit.
	MissingGrace time.Duration
	// PlainHeaders names the message headers that also become attributes under their own names, as far as
	// Pub/Sub's limits allow; "*" means all. A name that begins with "goog" is left out.
	PlainHeaders []string
	// Logger gets a warning if a topic's subscriptions cannot be listed. Default: [slog.Default].
	Logger *slog.Logger
}

// Publisher publishes to Pub/Sub. It is safe for concurrent use.
type Publisher struct {
	cfg      Config
	api      *api
	missing  missing.Topics // by Pub/Sub's name
	audience audience.Topics
	closed   chan struct{}
	once     sync.Once
}

// New returns a publisher for the topics of a project. The endpoint must be that of one region, such
// as https://europe-west1-pubsub.googleapis.com. New does not connect.
func New(client *http.Client, endpoint, project string, cfg Config) (*Publisher, error) {
	a, err := newAPI(client, endpoint, project)
	if err == nil {
		cfg.Source, err = event.Source(cfg.Source)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("pubsub publisher: %w", err)
	case globalHost.MatchString(a.host):
		return nil, fmt.Errorf("pubsub publisher: %s serves all regions, and Pub/Sub keeps order only within one: "+
			"give all relays the same region's endpoint, such as %s", a.host, exampleHost)
	}
	if cfg.Topic == nil {
		cfg.Topic = func(topic string) string { return topic }
	}
	p := &Publisher{cfg: cfg, api: a, missing: missing.Topics{Grace: cmp.Or(cfg.MissingGrace, missing.Forever)}, closed: make(chan struct{})}
	p.audience = audience.Topics{Look: p.look, Warn: p.warnBlind, Trust: trustFor}
	return p, nil
}

// KeepsOrder implements [relay.Orderer].
func (*Publisher) KeepsOrder() bool { return true }

// Close closes the publisher and the client's idle connections. Calls in progress fail their unanswered messages.
func (p *Publisher) Close() error {
	p.once.Do(func() {
		close(p.closed)
		p.api.disconnect()
	})
	return nil
}

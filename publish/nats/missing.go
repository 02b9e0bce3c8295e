package nats

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/relay"
)

// askTimeout is the timeout of a stream lookup.
const askTimeout = 2 * time.Second

// whyNoStream asks the server why no stream answered for a subject. The stream is either missing or down.
func (p *Publisher) whyNoStream(ctx context.Context, topic, subject string) error {
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	stream, err := p.js.StreamNameBySubject(asking, subject)
	// The lookup ignores subject mappings and imports, so the stream may exist although it was not found.
	if errors.Is(err, jetstream.ErrStreamNotFound) && p.cfg.Stream != "" && p.streamIsDown(asking) {
		stream, err = p.cfg.Stream, nil
	}
	switch {
	case err == nil:
		p.missing.Found(subject)
		return relay.Unavailable(fmt.Errorf("nats publisher: topic %q: stream %q has no leader at the moment: check its servers", topic, stream))
	case ctx.Err() != nil:
		return p.ended(ctx, topic)
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return p.missing.Missing(subject, fmt.Errorf("nats publisher: topic %q: no stream takes subject %q: create one (nats stream add --subjects '%s' %s), or add the subject to one, then requeue any dead messages", topic, subject, subject, ageFlag))
	case isDisabled(err):
		return disabled(err)
	}
	failed := fmt.Errorf("nats publisher: topic %q: no stream answers for subject %q, and the server does not say why: %w", topic, subject, secret.RedactURL(err))
	if p.mayNotAsk("STREAM.NAMES") {
		return relay.Backpressure(fmt.Errorf("%w: the user needs the permission to publish to $JS.API.STREAM.NAMES", failed))
	}
	// A cluster that has lost its majority does not answer, so treat this as an outage.
	return relay.Unavailable(failed)
}

// streamIsDown reports whether Config.Stream is offline, does not answer or has no leader.
func (p *Publisher) streamIsDown(ctx context.Context) bool {
	stream, err := p.js.Stream(ctx, p.cfg.Stream)
	if err != nil {
		return !errors.Is(err, jetstream.ErrStreamNotFound) && !errors.Is(err, jetstream.ErrInvalidStreamName) && !p.mayNotAsk("STREAM.INFO")
	}
	cluster := stream.CachedInfo().Cluster
	return cluster != nil && cluster.Leader == ""
}

func isDisabled(err error) bool {
	return errors.Is(err, jetstream.ErrJetStreamNotEnabled) || errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount) || errors.Is(err, nats.ErrNoResponders)
}

func disabled(err error) error {
	return relay.Unavailable(fmt.Errorf("nats publisher: JetStream does not answer: %w: enable it for the server and the account", err))
}

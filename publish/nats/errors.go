package nats

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

var (
	errDisconnected = errors.New("not connected")
	errOnlyID       = errors.New("the stream knows the id, but has not stored the message")
)

// ended returns the error for a message that was not acknowledged in time.
func (p *Publisher) ended(ctx context.Context, topic string) error {
	if ctx.Err() == nil {
		return waves.Closed("nats publisher")
	}
	return fmt.Errorf("nats publisher: topic %q: no acknowledgement: %w", topic, context.Cause(ctx))
}

// JetStream error codes that the client has no constants for.
const (
	codeAccountLimit          = 10002
	codeClusterNotAvailable   = 10008
	codeClusterNotLeader      = 10009
	codeInsufficientResources = 10023
	codeMemoryExceeded        = 10028
	codeStorageExceeded       = 10047
	codeMessageTooLarge       = 10054
	codeStreamNotMatch        = 10060
	codeStoreFailed           = 10077
	codeHeaderTooLarge        = 10097
	codeWorkQueueStart        = 10101
	codeStreamSealed          = 10109
	codeStreamOffline         = 10118
	codeDuplicateInProcess    = 10158
	codeTooManyRequests       = 10167
	codeStreamOfflineReason   = 10194
)

// ageFlag is part of each command that an error suggests. Without an age, a stream keeps even acknowledged messages for ever.
const ageFlag = "--max-age 168h"

const ageRemedy = "set or lower the stream's maximum age (nats stream edit " + ageFlag + "), which also drops unread messages"

// explain classifies an error and adds its remedy.
func (p *Publisher) explain(err error, topic string, msg *nats.Msg) error {
	failed := fmt.Errorf("nats publisher: topic %q: %w", topic, secret.RedactURL(err))
	var api *jetstream.APIError
	switch {
	case errors.Is(err, errDisconnected):
		return p.disconnected()
	case errors.Is(err, nats.ErrMaxPayload):
		return relay.Permanent(fmt.Errorf("%w: payload and headers have %d bytes, the server takes %d: raise its max_payload, or store the payload elsewhere", failed, msg.Size()-len(msg.Subject), p.conn.MaxPayload()))
	case errors.Is(err, nats.ErrBadSubject), errors.Is(err, jetstream.ErrInvalidSubject):
		return relay.Permanent(failed)
	case errors.Is(err, waves.ErrClosed), errors.Is(err, nats.ErrDisconnected), errors.Is(err, nats.ErrConnectionClosed),
		errors.Is(err, nats.ErrConnectionReconnecting), errors.Is(err, nats.ErrConnectionDraining),
		errors.Is(err, nats.ErrReconnectBufExceeded), errors.Is(err, nats.ErrStaleConnection),
		errors.Is(err, jetstream.ErrJetStreamPublisherClosed), errors.Is(err, jetstream.ErrConnectionClosed):
		return relay.Unavailable(failed)
	case errors.As(err, &api):
		return explainCode(api, failed, topic, p.cfg.Stream)
	}
	return failed
}

// disconnected returns an error that explains why the publisher is not connected.
func (p *Publisher) disconnected() error {
	last := p.conn.LastError()
	if last == nil && p.conn.Stats().Reconnects == 0 && !errors.Is(p.first, nats.ErrNoServers) {
		last = p.first // the client does not keep the first error
	}
	if last != nil {
		return relay.Unavailable(fmt.Errorf("nats publisher: %w to %s: %w", errDisconnected, p.hosts(), secret.RedactURL(last)))
	}
	return relay.Unavailable(fmt.Errorf("nats publisher: %w to %s: is the server up and reachable?", errDisconnected, p.hosts()))
}

// hosts returns the known servers' addresses, without credentials.
func (p *Publisher) hosts() string {
	var hosts []string
	for _, server := range p.conn.Servers() {
		if u, err := url.Parse(server); err == nil {
			hosts = append(hosts, u.Host)
		}
	}
	return strings.Join(hosts, ", ")
}

func explainCode(api *jetstream.APIError, failed error, topic, stream string) error {
	switch api.ErrorCode {
	case codeMessageTooLarge:
		return relay.Permanent(fmt.Errorf("%w: raise the stream's max_msg_size, or store the payload elsewhere", failed))
	case codeHeaderTooLarge:
		return relay.Permanent(fmt.Errorf("%w: shorten the headers, which are percent-encoded", failed))
	case codeStreamNotMatch:
		return relay.Permanent(fmt.Errorf("%w: a stream other than %q takes topic %q: correct the subjects of the streams or the name", failed, stream, topic))
	case codeDuplicateInProcess:
		return fmt.Errorf("%w: %w", failed, errOnlyID)
	case codeStreamSealed:
		return relay.Permanent(fmt.Errorf("%w: give the topic another stream", failed))
	case codeTooManyRequests:
		return passthrough.OverQuota(relay.Backpressure(fmt.Errorf("%w: the stream cannot store messages this fast", failed)))
	case codeAccountLimit, codeStoreFailed:
		if strings.HasSuffix(api.Description, " large") { // too large for the file store, so a retry cannot help
			return relay.Permanent(fmt.Errorf("%w: store the payload elsewhere", failed))
		}
		return relay.Backpressure(fmt.Errorf("%w: check the stream's consumers, raise the limits of the stream or the account, or %s", failed, ageRemedy))
	case codeInsufficientResources, codeMemoryExceeded, codeStorageExceeded:
		return relay.Unavailable(fmt.Errorf("%w: if the server's storage is full, give it more, or %s", failed, ageRemedy))
	case codeClusterNotAvailable, codeClusterNotLeader,
		codeStreamOffline, codeStreamOfflineReason, jetstream.JSErrCodeJetStreamNotEnabled, jetstream.JSErrCodeJetStreamNotEnabledForAccount:
		return relay.Unavailable(failed)
	default:
		return failed
	}
}

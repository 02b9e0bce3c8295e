package nats

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// Probe names the server, and warns if the server or a stream can lose acknowledged messages. It
// inspects Config.Stream, or else the streams that match Config.ProbeSubject.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	if !p.conn.IsConnected() {
		return relay.Broker{}, passthrough.Unreachable(p, p.disconnected())
	}
	found := relay.Broker{Summary: fmt.Sprintf("NATS %s at %s", p.conn.ConnectedServerVersion(), p.conn.ConnectedAddr())}
	if version := p.conn.ConnectedServerVersion(); outdated(version) {
		found.Warnings = append(found.Warnings, "NATS "+version+" is older than 2.11, so a cluster can acknowledge a retry that it never stored: "+
			"upgrade to NATS 2.11 or later")
	}
	streams, err := p.streams(ctx)
	switch {
	case err == nil && len(streams) == 1:
		found.Summary += ", stream " + streams[0].Config.Name
	case err == nil:
		found.Summary += fmt.Sprintf(", %d streams", len(streams))
	case errors.Is(err, jetstream.ErrStreamNotFound): // the stream may be imported from another account
		found.Summary += ", no stream " + p.cfg.Stream + " in this account"
	case isDisabled(err): // the stream may be in another account, or behind a leaf node
		return found, passthrough.AfterLogin(disabled(err))
	case p.deaf.Load():
		return found, errDeaf
	case p.mayNotAsk("STREAM."):
		found.Summary += ", no permission to inspect streams"
	default:
		return found, fmt.Errorf("nats publisher: inspect streams: %w", err)
	}
	for _, s := range streams {
		found.Warnings = append(found.Warnings, p.risks(s)...)
	}
	return found, nil
}

// outdated reports whether a server's version is known to be below 2.11.
func outdated(version string) bool {
	var major, minor int
	_, err := fmt.Sscanf(version, "%d.%d", &major, &minor)
	return err == nil && (major < 2 || major == 2 && minor < 11)
}

// streams returns the streams that messages may go to.
func (p *Publisher) streams(ctx context.Context) ([]*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if p.cfg.Stream != "" {
		stream, err := p.js.Stream(ctx, p.cfg.Stream)
		if err != nil {
			return nil, err
		}
		return []*jetstream.StreamInfo{stream.CachedInfo()}, nil
	}
	var streams []*jetstream.StreamInfo
	list := p.js.ListStreams(ctx, jetstream.WithStreamListSubject(p.cfg.ProbeSubject))
	for s := range list.Info() {
		// Skip mirrors, key-value buckets and object stores.
		if slices.ContainsFunc(s.Config.Subjects, func(subject string) bool { return !isReserved(subject) }) {
			streams = append(streams, s)
		}
	}
	return streams, list.Err()
}

func (p *Publisher) risks(s *jetstream.StreamInfo) (warnings []string) {
	warn := func(text string) { warnings = append(warnings, "stream "+s.Config.Name+" "+text) }
	if risk := volatility(s); risk != "" && !p.cfg.Volatile {
		warn(risk)
	}
	if s.Config.NoAck {
		warn("sends no acknowledgements, so every attempt fails: turn no_ack off")
	}
	return warnings
}

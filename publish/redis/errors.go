package redis

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/relay"
)

var errNoAnswer = errors.New("no answer")

const clusterRemedy = "the server is part of a Redis Cluster: add cluster=true to the URL, or use ConnectCluster"

// code returns the first word of a server error, or "" for other errors.
func code(err error) string {
	answer, ok := errors.AsType[redis.Error](err)
	if !ok || errors.Is(err, errNoAnswer) || redis.IsMaxClientsError(err) {
		return ""
	}
	word, _, _ := strings.Cut(answer.Error(), " ")
	return word
}

// explain classifies an entry's error and adds its remedy.
func (p *Publisher) explain(ctx context.Context, e *entry, topic string) error {
	switch e.err {
	case nil:
		p.missing.Found(e.stream)
		return nil
	case redis.Nil: //nolint:errorlint // only XADD's own Nil means a missing stream
		return p.missing.Missing(e.stream, fmt.Errorf("redis publisher: topic %q: there is no stream %q: create it (XGROUP CREATE %[2]s group $ MKSTREAM), then requeue any dead messages", topic, e.stream))
	}
	failed := fmt.Errorf("redis publisher: topic %q: %w", topic, e.err)
	if strings.HasSuffix(e.err.Error(), redis.Nil.Error()) { // Sentinel's answer, which the client does not wrap
		return relay.Unavailable(fmt.Errorf("%w: check the master's name", failed))
	}
	switch code(e.err) {
	case "":
		if ctx.Err() != nil {
			return fmt.Errorf("redis publisher: topic %q: %w: %w", topic, errNoAnswer, context.Cause(ctx))
		}
		return relay.Unavailable(failed)
	case "LOADING", "MISCONF", "READONLY", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "NOREPLICAS", "BUSY", "UNBLOCKED", "NOAUTH", "WRONGPASS", "DENIED":
		return relay.Unavailable(failed)
	case "OOM":
		return relay.Backpressure(fmt.Errorf("%w: set maxlen and run the streams' consumers, or raise maxmemory", failed))
	case "NOPERM":
		return relay.Backpressure(fmt.Errorf("%w: grant it with ACL SETUSER", failed))
	case "MOVED", "ASK":
		if p.cluster == nil {
			return relay.Backpressure(fmt.Errorf("%w: %s", failed, clusterRemedy))
		}
		return relay.Backpressure(fmt.Errorf("%w: the stream's slot is moving", failed))
	case "WRONGTYPE":
		return relay.Permanent(fmt.Errorf("%w: %q is not a stream: choose another topic, or map it with the URL option prefix or stream (Config.Stream)", failed, e.stream))
	}
	return failed
}

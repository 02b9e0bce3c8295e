package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/receive"
)

// SourceConfig configures a [Source].
type SourceConfig struct {
	// Streams are the keys of the streams to read. At least one is required.
	Streams []string
	// Group names the consumer group that all instances share. Default: the consumer's name.
	Group string
	// Logger gets a warning if the user lacks a permission to look for losses. Default: [slog.Default].
	Logger *slog.Logger
}

// Source receives from Redis streams. It is a [receive.Source].
type Source struct {
	cfg   SourceConfig
	where string
	start time.Time
	open  func(connections int) redis.UniversalClient
}

var _ receive.Source = (*Source)(nil)

const (
	reportEvery = 5 * time.Second
	lastAck     = 100 * time.Millisecond // how long a source that stops may still acknowledge
)

// NewSource returns a source that reads from one server. Options give the address and the credentials.
// The source overrides retries, timeouts and the size of the pool. NewSource does not connect.
func NewSource(options *redis.Options, cfg SourceConfig) (*Source, error) {
	if err := checkServer(options); err != nil {
		return nil, fmt.Errorf("redis source: %w", err)
	}
	o := *options
	return newSource(cfg, o.Addr, func(connections int) redis.UniversalClient {
		o := tuned(o, blockFor)
		o.PoolSize, o.MaxActiveConns = connections, 0
		return redis.NewClient(o)
	})
}

// NewClusterSource is like [NewSource] for a Redis Cluster. The streams may be in different slots.
func NewClusterSource(options *redis.ClusterOptions, cfg SourceConfig) (*Source, error) {
	if err := checkCluster(options); err != nil {
		return nil, fmt.Errorf("redis source: %w", err)
	}
	o := *options
	return newSource(cfg, clusterName(&o), func(connections int) redis.UniversalClient {
		o := o
		o.PoolSize, o.MaxActiveConns = connections, 0
		return clusterClient(o, blockFor)
	})
}

// NewSentinelSource is like [NewSource] for a master that Sentinel watches. It follows failovers.
func NewSentinelSource(options *redis.FailoverOptions, cfg SourceConfig) (*Source, error) {
	if err := checkSentinel(options); err != nil {
		return nil, fmt.Errorf("redis source: %w", err)
	}
	o := *options
	return newSource(cfg, sentinelName(&o), func(connections int) redis.UniversalClient {
		o := o
		o.PoolSize, o.MaxActiveConns = connections, 0
		return sentinelClient(o, blockFor)
	})
}

func newSource(cfg SourceConfig, where string, open func(int) redis.UniversalClient) (*Source, error) {
	if len(cfg.Streams) == 0 || slices.Contains(cfg.Streams, "") {
		return nil, errors.New("redis source: a stream's name is missing: name the streams to receive")
	}
	cfg.Streams = slices.Compact(slices.Sorted(slices.Values(cfg.Streams)))
	return &Source{cfg: cfg, where: where, open: open}, nil
}

// String names the streams, the server and any group.
func (s *Source) String() string {
	text := "Redis streams " + strings.Join(s.cfg.Streams, ",") + " at " + s.where
	if s.cfg.Group != "" {
		text += " as group " + s.cfg.Group
	}
	return text
}

// StartingAt implements [receive.Starter].
func (s *Source) StartingAt(t time.Time) receive.Source {
	later := *s
	later.start = t
	return &later
}

// Receive implements [receive.Source].
func (s *Source) Receive(ctx context.Context, sink receive.Sink) error {
	client := s.open(len(s.cfg.Streams) + 1)
	disconnect := func() { _ = client.Close() }
	defer disconnect()
	link, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	// Only closing the client ends a blocked read.
	context.AfterFunc(link, func() { time.AfterFunc(lastAck, disconnect) })

	memory := receive.MemoryOf(sink)
	past, member := memory.Past(), anonymous
	if past.Identity != "" {
		member += "-" + past.Identity
	}
	var warning sync.Once
	blind := func(err error) {
		warning.Do(func() {
			cmp.Or(s.cfg.Logger, slog.Default()).WarnContext(ctx, "the source cannot see all losses: grant +xinfo|stream +xinfo|consumers +xgroup|setid with ACL SETUSER", "error", err)
		})
	}
	groups := make([]*group, len(s.cfg.Streams))
	for i, stream := range s.cfg.Streams {
		groups[i] = &group{client: client, stream: stream, name: cmp.Or(s.cfg.Group, sink.Consumer()), member: member, start: s.start, memory: memory, blind: blind}
		err := groups[i].ensure(link)
		if err == nil && !past.Recent.IsZero() {
			err = groups[i].checkAhead(link, past.Recent)
		}
		if err != nil {
			return groups[i].explain(cmp.Or(link.Err(), err))
		}
	}
	var readers sync.WaitGroup
	for _, g := range groups {
		r := &reader{group: g, sink: sink, step: 1}
		readers.Go(func() { fail(g.explain(r.run(ctx, link))) })
	}
	since := slices.MaxFunc([]time.Time{past.Recent, past.CaughtUp}, time.Time.Compare)
	for more := true; more; more = backoff.Sleep(link, reportEvery) {
		now := time.Now()
		for _, g := range groups {
			if err := g.checkShared(link, since); err != nil {
				fail(g.explain(err))
			}
		}
		since = now
		report(link, groups, sink)
	}
	readers.Wait()
	return context.Cause(link)
}

// report tells sink how many entries the groups have not acknowledged. It says nothing if a server does not answer.
func report(ctx context.Context, groups []*group, sink receive.Sink) {
	var total int64
	for _, g := range groups {
		n, err := g.waiting(ctx)
		if err != nil && code(err) == "" {
			return
		}
		if total += n; n < 0 {
			total = -1
			break
		}
	}
	sink.Waiting(total)
}

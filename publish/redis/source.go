package redis

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/track"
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
	appliesSettings
	cfg    SourceConfig
	where  string
	server string // a hash of the address and the database number
	start  time.Time
	open   func(connections int) redis.UniversalClient
}

// appliesSettings keeps the embedded field private.
type appliesSettings = passthrough.Applies

var _ passthrough.Source = Source{}.appliesSettings

var _ receive.Source = (*Source)(nil)

// lastAck is how long a source that stops may still acknowledge.
const lastAck = 100 * time.Millisecond

// NewSource returns a source that reads from one server. Options give the address and the credentials.
// The source overrides retries, timeouts and the size of the pool. NewSource does not connect.
func NewSource(options *redis.Options, cfg SourceConfig) (*Source, error) {
	if err := checkServer(options); err != nil {
		return nil, fmt.Errorf("redis source: %w", err)
	}
	o := *options
	return newSource(cfg, o.Addr, o.DB, func(connections int) redis.UniversalClient {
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
	return newSource(cfg, clusterName(&o), 0, func(connections int) redis.UniversalClient {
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
	return newSource(cfg, sentinelName(&o), o.DB, func(connections int) redis.UniversalClient {
		o := o
		o.PoolSize, o.MaxActiveConns = connections, 0
		return sentinelClient(o, blockFor)
	})
}

func newSource(cfg SourceConfig, where string, db int, open func(int) redis.UniversalClient) (*Source, error) {
	if len(cfg.Streams) == 0 || slices.Contains(cfg.Streams, "") {
		return nil, errors.New("redis source: SourceConfig.Streams is empty or has an empty name: name the streams to receive")
	}
	cfg.Streams = slices.Compact(slices.Sorted(slices.Values(cfg.Streams)))
	server := sha256.Sum256(fmt.Append(nil, where, "/", db))
	return &Source{cfg: cfg, where: where, server: hex.EncodeToString(server[:8]), open: open}, nil
}

// String names the streams, the server and any group.
func (s *Source) String() string {
	text := "Redis streams " + strings.Join(s.cfg.Streams, ",") + " at " + s.where
	if s.cfg.Group != "" {
		text += " as group " + s.cfg.Group
	}
	return text
}

// StartingAt implements [receive.Starter]. It compares t with the time when the server stored each entry.
func (s *Source) StartingAt(t time.Time) receive.Source {
	return s.with(passthrough.Settings{Start: t})
}

// with returns a copy of s with the settings.
func (s *Source) with(settings passthrough.Settings) *Source {
	changed := *s
	if !settings.Start.IsZero() {
		changed.start = settings.Start
	}
	return &changed
}

// Receive implements [receive.Source].
func (s *Source) Receive(ctx context.Context, sink receive.Sink) error {
	passthrough.CheckSink(ctx, sink)
	s = s.with(passthrough.SettingsOf(ctx))
	if !s.start.IsZero() {
		passthrough.ReportStart(ctx)
	}
	client := s.open(len(s.cfg.Streams) + 1)
	disconnect := func() { _ = client.Close() }
	defer disconnect()
	link, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	// Only closing the client ends a blocked read.
	context.AfterFunc(link, func() { time.AfterFunc(lastAck, disconnect) })

	c := &consumer{
		tracker:   track.New(ctx, sink),
		memory:    receive.MemoryOf(sink),
		log:       cmp.Or(s.cfg.Logger, slog.Default()),
		start:     startID(s.start),
		server:    s.server,
		connected: time.Now(),
	}
	member := anonymous
	if identity := c.memory.Past().Identity; identity != "" {
		member += "-" + identity
	}
	var warning sync.Once
	blind := func(err error) {
		warning.Do(func() {
			c.log.WarnContext(ctx, "the source cannot see all losses: grant +xinfo|stream +xinfo|consumers +xgroup|create +xgroup|setid with ACL SETUSER", "error", err)
		})
	}
	readers := make([]*reader, len(s.cfg.Streams))
	for i, stream := range s.cfg.Streams {
		g := &group{client: client, stream: stream, name: cmp.Or(s.cfg.Group, sink.Consumer()), member: member, blind: blind}
		readers[i] = &reader{group: g, consumer: c, step: 1}
		err := readers[i].align(link)
		if err != nil {
			return g.explain(cmp.Or(link.Err(), err))
		}
	}
	var running sync.WaitGroup
	for _, r := range readers {
		running.Go(func() { fail(r.explain(r.run(ctx, link))) })
	}
	fail(c.watch(link, readers, sink))
	running.Wait()
	return context.Cause(link)
}

// consumer is what the readers in one call of Receive share.
type consumer struct {
	tracker   *track.Tracker
	memory    receive.Memory
	log       *slog.Logger
	start     entryID // where a new consumer begins
	server    string
	connected time.Time
}

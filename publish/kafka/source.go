package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

// SourceConfig configures a [Source].
type SourceConfig struct {
	// Topics names the Kafka topics to read. It is required.
	Topics []string
	// Group names the consumer group. Default: the consumer's name.
	Group string
	// Base64Keys names those of Topics whose records have binary keys; "*" names all. The receiver gets these keys in
	// standard base64, as a producer writes them for [Config.Base64Keys]. Let the consumer finish its backlog before
	// you add or remove a topic, because that changes its keys. Default: none.
	Base64Keys []string
}

// Source is a [receive.Source] that reads Kafka topics as a member of a consumer group.
//
// In a topic that SourceConfig.Base64Keys does not name, a key that is not text is percent-encoded. If a binary key
// has over 384 bytes, or with receive.Config.KeyHeader, a handler finds its base64 in the header originkey. A message
// from an outbox keeps the key that it was enqueued with.
type Source struct {
	appliesSettings
	cfg      SourceConfig
	brokers  string
	options  []kgo.Opt
	start    int64 // where a new consumer begins, in Unix milliseconds
	commits  *commitHealth
	progress *progress
}

// appliesSettings keeps the embedded field private.
type appliesSettings = passthrough.Applies

var _ passthrough.Source = Source{}.appliesSettings

// NewSource returns a source. It takes brokers and options as [Connect] does, and does no I/O.
//
// Options may also change the group's timeouts and balancer, and the size of fetches. The source overrides
// the group, the isolation level and where reading starts. Pass no option that selects topics or blocks rebalances.
func NewSource(brokers string, cfg SourceConfig, options ...kgo.Opt) (*Source, error) {
	connection, err := connectionTo(brokers)
	if err != nil {
		return nil, fmt.Errorf("kafka source: %w", err)
	}
	if len(cfg.Topics) == 0 {
		return nil, errors.New("kafka source: SourceConfig.Topics is empty: name at least one topic")
	}
	cfg.Topics = slices.Clone(cfg.Topics)
	for i, topic := range cfg.Topics {
		cfg.Topics[i] = strings.TrimSpace(topic)
		if !isTopic(cfg.Topics[i]) {
			return nil, fmt.Errorf("kafka source: SourceConfig.Topics: %q is not a valid topic name, which has up to 249 of the characters a-z, A-Z, 0-9, '.', '_' and '-': name each topic in full", topic)
		}
	}
	cfg.Topics = slices.Compact(slices.Sorted(slices.Values(cfg.Topics)))
	for _, topic := range cfg.Base64Keys {
		if topic != "*" && !slices.Contains(cfg.Topics, topic) {
			return nil, fmt.Errorf("kafka source: SourceConfig.Base64Keys has %q, which the source does not read: name some of its topics, or * for all", topic)
		}
	}
	s := &Source{cfg: cfg, brokers: brokers, commits: new(commitHealth), progress: new(progress), options: slices.Concat([]kgo.Opt{
		kgo.ClientID("outbox-receiver"),
		kgo.SessionTimeout(6 * time.Second), // the least that brokers allow by default
		kgo.HeartbeatInterval(time.Second),
		kgo.RebalanceTimeout(10 * time.Second), // a rebalance never waits for the database
		kgo.MetadataMaxAge(2 * lookEvery),      // finds new partitions
		kgo.FetchMaxWait(time.Second),
		kgo.FetchMaxBytes(4 << 20),
	}, options, connection, []kgo.Opt{
		kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // so that the committed offset passes the end of a transaction
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), // the member reports the loss, and moves on by itself
	})}
	creating.Lock()
	defer creating.Unlock()
	if err := kgo.ValidateOpts(append(slices.Clip(s.options), kgo.ConsumerGroup("any"))...); err != nil {
		return nil, fmt.Errorf("kafka source: %w", err)
	}
	return s, nil
}

// String implements [receive.Source].
func (s *Source) String() string {
	text := "Kafka " + strings.Join(s.cfg.Topics, ", ")
	if s.cfg.Group != "" {
		text += " as group " + s.cfg.Group
	}
	return text
}

// StartingAt implements [receive.Starter]. It compares t with each record's timestamp.
func (s *Source) StartingAt(t time.Time) receive.Source {
	later := s.with(passthrough.Settings{Start: t})
	later.commits, later.progress = new(commitHealth), new(progress)
	return later
}

// with returns a copy of s with the settings.
func (s *Source) with(settings passthrough.Settings) *Source {
	changed := *s
	if !settings.Start.IsZero() {
		changed.start = max(0, settings.Start.UnixMilli())
	}
	return &changed
}

// Receive implements [receive.Source].
func (s *Source) Receive(ctx context.Context, sink receive.Sink) error {
	passthrough.CheckSink(ctx, sink)
	s = s.with(passthrough.SettingsOf(ctx))
	if s.start > 0 {
		passthrough.ReportStart(ctx)
	}
	group := cmp.Or(s.cfg.Group, sink.Consumer())
	tracker := track.New(ctx, sink)
	passthrough.ReportCaughtUp(ctx, time.Time{}) // see [progress]
	var topics map[string]topicID
	for {
		m := &member{
			source: s, group: group, sink: sink, memory: receive.MemoryOf(sink), tracker: tracker, topics: topics,
			cursors: make(map[partitionOf]*cursor), lookouts: make(map[partitionOf]*lookout), overruns: make(map[string]overrun),
			commitDone: make(chan struct{}, 1),
		}
		err := m.run(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errTopicsChanged):
			topics = m.topics
		case is(err, kerr.GroupAuthorizationFailed):
			return fmt.Errorf("kafka source: %w: the user needs the permission Read on the group %q", err, group)
		case is(err, kerr.TopicAuthorizationFailed):
			return fmt.Errorf("kafka source: %w: the user needs the permission Read on the topic", err)
		case is(err, kerr.InconsistentGroupProtocol):
			return fmt.Errorf("kafka source: %w: another kind of client uses the group %q: stop it. Another group would also do, but it "+
				"may start at the oldest record, and then messages older than the inbox's retention are handled again", err, group)
		case is(err, kerr.InvalidSessionTimeout):
			return fmt.Errorf("kafka source: %w: set the brokers' group.min.session.timeout.ms to 6000, or pass kgo.SessionTimeout", err)
		default:
			return fmt.Errorf("kafka source: %w", err)
		}
	}
}

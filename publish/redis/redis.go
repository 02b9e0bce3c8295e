// Package redis publishes to streams of Redis and compatible servers such as Valkey, and receives from them. A message
// is accepted when the server has answered its XADD and Config.Replicas replicas have
// acknowledged it.
//
// # What Redis does not promise
//
// Redis guarantees less than a dedicated broker:
//
//   - An accepted message may not be on disk. With the default appendfsync everysec, a machine
//     crash loses the last second or two. Only appendfsync always syncs before answering.
//   - Replication is asynchronous, so any failover loses accepted messages that the new master
//     had not received. Config.Replicas only reduces the risk: WAIT confirms receipt in memory,
//     and Sentinel may promote a different replica.
//   - Before 8.6, Redis does not remove duplicates. A retry after a lost answer is stored
//     twice; the consumer's inbox removes it by id. Later versions drop most duplicates; see
//     Config.NoDeduplicate. By default a stream remembers about 6,000 messages for 100 seconds,
//     and XCFGSET raises both limits.
//
// If no message may be lost, use another broker, or retain messages in the outbox long enough
// for consumers to catch up.
//
// # The server's settings
//
// Messages are [relay.Unavailable], and [Publisher.Probe] fails, while INFO shows one of these:
//
//   - appendonly is off. A crash would lose everything since the last snapshot.
//   - maxmemory is set, and its policy begins with allkeys. A full server would delete whole streams.
//
// Config.Volatile accepts such a server. So does the publisher if the server refuses INFO, or leaves out those
// fields. Each call checks the server that took its entries, so the calls that meet a change may be stored twice.
//
// # Trimming
//
// With Config.MaxLen, a stream keeps at least that many entries. It also keeps all from the oldest one that any of its groups
// has not read, or has read and not acknowledged. If a group holds back 100 entries or more, the publisher logs that
// group's name every ten minutes. It trims the rest within seconds after the group has caught up or, if it
// was restarted in between, with the stream's next message.
//
// These readers can count only on Config.MaxLen: one without a group, one whose group does not exist yet, one
// that acknowledges before it stores, and one that goes back, as after a restore.
//
// The publisher's user needs +xadd, +info to check the settings, and +wait for Config.Replicas. Trimming needs
// +eval +xlen +xinfo|groups +xpending +xrevrange +xtrim. Without those, the stream grows and the publisher logs a warning.
//
// # What a consumer gets
//
// Each message is an entry in the stream named by its topic, mapped by Config.Stream. The entry
// is a CloudEvent 1.0 in binary mode: its fields are the attributes of package cloudevents,
// plus data, the exact payload. For a nil payload, data is absent and nodata is true. [Decode]
// restores the message.
//
// An entry delivered by XREADGROUP stays pending until XACK. Redis never redelivers it unasked,
// even if the reply was lost. At startup and after every error, a consumer must first read its
// pending entries, using the ID 0 instead of >. XAUTOCLAIM recovers those of dead consumers.
// Turn off client retries (MaxRetries -1 in go-redis): a retried XREADGROUP hides the error and
// skips to the next entry. A [Source] does all this for you.
//
// # Order
//
// The publisher pipelines the messages of a call. It does not implement [relay.Orderer],
// because Redis continues after a refused XADD. The relay therefore keeps one message per key
// in flight, for many keys at once.
//
// Unlike the other brokers' publishers, this one does not check pauses and deadlines again after
// waiting for a connection.
//
// # Receiving
//
// A [Source] reads through a consumer group that all its instances share. It creates a missing stream or
// group, and starts at the oldest entry. To start later, set receive.Config.Start. No other program may
// use the group. Each stream takes one connection, and order holds within a stream. If one stream fails, all wait.
//
// Redis splits entries among instances, and lists those that are not acknowledged. Before an instance stores what it has read, it
// checks that list for earlier entries. It gives their reader a second to store them, and then reads and stores them itself.
// So order depends on no timeout, and survives lost replies and failovers.
//
// The consumer's database holds each stream's position. If the group gets ahead of it, as after a failover or
// a restore of the database, the source reads those entries again. If another program has moved the group, the stream waits
// for an operator; see docs/consume/failover.md. To tell streams of one name apart, the source adds the
// group ~outbox-stream-id to each. Nobody reads that group. Replicas and copies keep it, so the position survives
// a change of address. If one consumer reads both a stream and its copy, first destroy that group in the copy.
//
// If XGROUP SETID or a failover of Redis moves the group back, the source follows it. If the group is deleted, the source
// creates it again at the position.
//
// The source deletes no entries. Set the publisher's Config.MaxLen to what a restore of the database
// would need: the source skips an entry that is gone, and reports the loss.
//
// The field "data" is the body, and the other fields are headers. If a plain entry has no such field,
// its body is a JSON object of its fields, which must be UTF-8. receive.Config.BodyField names another field.
// If an entry is undecodable for lack of that setting, name the field and restart. For an entry above
// about 750 KiB, move the group back instead.
//
// For each stream, an instance holds up to two batches of about 4 MiB each. If entries
// suddenly grow, a batch can have up to 32 entries beyond that size.
//
// The user needs these permissions, and also +select for a database other than 0, or +cluster|slots and +asking in a cluster:
//
//	ACL SETUSER name ~stream +xreadgroup +xpending +xrange +xack +xinfo|groups +xgroup|create
//
// To see all losses, it also needs +xinfo|stream +xinfo|consumers +xgroup|setid.
//
// # Losses
//
// The source reports a [receive.Loss] in these cases:
//
//   - A trim drops unread entries, even while the backlog is full. Counting them needs Redis 7. If the group began in the middle of the stream
//     or was moved there, the number is unknown until the source has caught up.
//   - An entry is dropped after an instance has read it, and the database lacks it.
//   - The stream is deleted or replaced. The source reads again from a day ago, or from when it last caught up if that is
//     earlier. If the entries' ids are not timestamps, it starts at the oldest entry.
//   - The stream ends before the position, as after a failover or a crash of Redis. Unread entries may have followed.
//   - Another consumer uses the group, even one with a clone of the database. The source also reads what another
//     outbox's consumer took.
//   - There is no position, and the group is deleted or has passed recent entries that the database lacks. If those
//     entries directly follow an old position and their ids are timestamps, the source reads them again instead.
//
// It cannot detect these:
//
//   - A failover or a crash of Redis takes unread entries, and the stream still reaches the position. No later entry is skipped.
//   - XDEL removes an unread entry from the middle of the stream.
//   - A restored backup holds a pending "outbox skip", which then also covers older entries that were not skipped.
//   - A backup from before the stream's first use is restored, while the source is stopped and the last entry
//     read is over a day old.
package redis

// Where to change what:
//
//	connect.go                      single servers, clusters and Sentinel
//	publish.go, event.go            sending, and what an entry holds
//	errors.go                       what a refusal means
//	durable.go, probe.go            checks of the server
//	trim.go                         keeping streams short
//	source.go, reader.go, group.go  receiving: one reader for each stream, and its commands
//	record.go, store.go             parsing entries, and storing them in order
//	mark.go, id.go                  a position, and an entry's id
//	view.go, extent.go, watch.go    what the server says about a stream and its group
//	align.go, origin.go, adopt.go   where a reader goes on
//	undecided.go                    whether another program has moved the group
//	loss.go                         finding losses, and their reports
//	publish/internal/track/         how a Source moves its positions

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/missing"
)

// Config configures a publisher. The zero value works.
type Config struct {
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Stream maps a topic to a stream's key. An empty result fails the message permanently.
	// Default: the topic itself.
	Stream func(topic string) string
	// NoCreate stops Redis from creating streams. A message fails permanently if its stream is still
	// missing after MissingGrace. Default: Redis creates the stream.
	NoCreate bool
	// MaxLen trims each stream to about this many entries, but spares those that a group has not acknowledged. Default: no limit.
	MaxLen int64
	// Volatile accepts a server that can lose its streams, because it has no append-only file or evicts
	// any key. Default: messages wait until its settings change.
	Volatile bool
	// Replicas is how many replicas must have acknowledged a message before it is
	// accepted. With fewer, the outcome is unknown and the server counts
	// as unavailable. Default: none.
	Replicas int
	// ReplicaTimeout is how long to wait for the replicas to acknowledge. Default: 1s.
	ReplicaTimeout time.Duration
	// MissingGrace is how long a stream may be missing with NoCreate. A negative value
	// refuses its messages at once. Default: 45s.
	MissingGrace time.Duration
	// PlainHeaders names the message headers that also become fields of their own; "*"
	// means all. A header that is an attribute, such as traceparent, is always a field.
	PlainHeaders []string
	// NoDeduplicate turns off XADD's IDMP option, which makes Redis 8.6 and later drop recent duplicates. Setting
	// Replicas also turns it off: when Redis 8.6 drops a duplicate, WAIT does not wait until the original is
	// replicated. Default: IDMP is used if the server accepts it.
	NoDeduplicate bool
	// Logger gets a warning if a stream cannot be trimmed to MaxLen. Default: [slog.Default].
	Logger *slog.Logger
}

func (c Config) withDefaults() (_ Config, err error) {
	c.Source, err = event.Source(c.Source)
	if err != nil {
		return c, fmt.Errorf("redis publisher: %w", err)
	}
	if c.Stream == nil {
		c.Stream = func(topic string) string { return topic }
	}
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.ReplicaTimeout = cmp.Or(c.ReplicaTimeout, time.Second)
	switch {
	case c.MaxLen < 0:
		return c, fmt.Errorf("redis publisher: Config.MaxLen must be positive, got %d", c.MaxLen)
	case c.Replicas < 0:
		return c, fmt.Errorf("redis publisher: Config.Replicas must not be negative, got %d", c.Replicas)
	case c.ReplicaTimeout < time.Millisecond: // WAIT treats 0 ms as no limit
		return c, fmt.Errorf("redis publisher: Config.ReplicaTimeout must be at least 1ms, got %v", c.ReplicaTimeout)
	}
	return c, nil
}

// Publisher publishes to Redis streams. It is safe for concurrent use. It leaves ordering to
// the relay.
type Publisher struct {
	cfg       Config
	client    *redis.Client // nil with a cluster
	cluster   *redis.ClusterClient
	own       io.Closer      // nil if the client is the caller's
	where     string         // the servers, for Probe
	missing   missing.Topics // by stream
	idmp      atomic.Bool    // whether XADD carries IDMP
	standings sync.Map       // each server's standing, by address
	trimmer   *trimmer
	closed    chan struct{}
	once      sync.Once
}

// Close closes the publisher, and its connections unless it came from [New]. Calls in progress
// fail their unacknowledged messages.
func (p *Publisher) Close() error {
	p.once.Do(func() {
		close(p.closed)
		if p.own != nil {
			go func() { _ = p.own.Close() }()
		}
	})
	return nil
}

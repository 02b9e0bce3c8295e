// Package kafka publishes to Apache Kafka and compatible brokers such as Redpanda, and receives from them. A message is
// accepted only when all in-sync replicas of its partition have it. Set the topic's
// min.insync.replicas to 2 or more; otherwise the leader may be the only such replica.
//
// # What a consumer gets
//
// Each message is a record. The record's key is the message's key: null if there is none, empty
// for the empty key. The value is the exact payload. A nil payload is a null value, which is a
// tombstone in a compacted topic; an empty payload stays empty. The headers form a CloudEvent
// 1.0 in the Kafka binding's binary mode: the attributes of package cloudevents in UTF-8 with
// the prefix ce_, and content-type. A content type that begins with application/cloudevents
// goes in ce_datacontenttype instead, or readers would assume structured mode. [Decode]
// restores the message.
//
// The record's timestamp is the send time, so that the topic's retention does not delete a
// delayed or replayed message at once. The enqueue time is in ce_time.
//
// # Topics
//
// The Kafka topic is the message's topic, mapped by Config.Topic. Operators create topics,
// unless Config.CreateTopics lets the broker do it. Restarting brokers also report topics as
// unknown, so messages wait for Config.MissingGrace before they fail permanently.
//
// # Order
//
// The publisher implements [relay.Orderer], so one call may hold several messages of a key. It sends one
// batch per partition, which a broker accepts or refuses as a whole, and sends the next only after that is
// accepted. If one record causes a refusal, the publisher bisects the batch to find it and sends no later
// message of its key. An unknown outcome or an ended context stops the call and resets the connection.
//
// Each call has exclusive use of one client, with its own connections and producer id, so calls do
// not disturb each other's batches. Config.Clients sets the number of clients.
//
// Consumers get a key's records in order within a partition. Adding partitions to a topic moves
// keys, and there is no order between a key's old and new partition. For up to ten seconds a key may use
// both, until every client has noticed the change.
//
// # Duplicates
//
// The producer is idempotent, so the client's own retries cause no duplicates. The relay's retries
// after an unknown outcome can cause duplicates, which the consumer's inbox removes by id.
// Transactions do not prevent them, since a relay may die after the commit.
//
// # Transactions
//
// Config.TransactionalID adds a fence at the broker. Each lane has its own producer, whose
// transactional id ends in the lane's number. A call uses one transaction, or several if a message is refused,
// a key has several topics, or a topic's messages exceed Config.MaxBytes.
// Once another relay has taken the lane and published, the broker refuses
// the previous relay's sends and commits. That error is [relay.Unavailable]: it costs no
// attempt, leaves the messages in place and ends the turn. The database refuses that relay's
// settlements as usual.
//
// Consumers must set isolation.level=read_committed, which most clients do not by default, or
// they see aborted records. If a relay dies or times out, its open transaction is aborted by
// the lane's next publish, or by the broker after 30 s. Consumers wait until then.
//
// The broker knows nothing of leases: it accepts the producer that started last. Suppose a relay
// stalls before its first call under a lease, and resumes after the lane's next owner has published.
// The stale relay then fences the owner. The owner's call fails as Unavailable, and its next call
// fences the stale relay. Until the owner has published, only the lease stops a stale relay.
//
// Kafka cannot end a transaction while one of its topics lacks in-sync replicas. The whole lane
// then waits, with its other topics.
//
// The user needs Write and Describe permissions on the transactional ids.
//
// Do not use transactions with Kafka 4.3.0 to 4.3.2, or 4.4.0. If a partition has no leader just after a commit,
// those brokers never finish the transaction there, and its consumers stop (KAFKA-20734). Aborting the
// transaction loses accepted messages, which then need a replay. Kafka 4.2.2 does not have this bug.
//
// # Receiving
//
// A [Source] reads topics in a consumer group, and only their committed records. The user needs the
// permission Read on the topics and on the group. No other kind of consumer may use the group. A new group
// starts at the oldest record, or at receive.Config.Start.
//
// Each partition is read in order from its position, which the consumer's database stores together with the
// records. The source commits the group's offset afterwards. So a partition's next owner may repeat records, but
// skips none, and a database that loses commits gets their records again. If another program or a tool has moved
// the group past a position, that partition waits for an operator; see docs/consume/failover.md.
//
// A key is in order as long as all
// its records are in one partition of one topic. Instances share the partitions. Those of a stopped
// instance move at once, and those of a dead one after about seven seconds. An instance that waits for room
// in its backlog stays in the group, and does not delay a rebalance.
//
// A source creates no topic. It fails if all its topics are missing. If only some are, it reports that as
// a failure, reads the others, and adds a topic within seconds of its creation. It reads a topic that
// is created anew from its start. That needs Kafka 2.8; on older brokers, stop all instances first.
//
// A plain record's id is its topic's id, partition, offset and time. A producer that sends a record again
// therefore needs an id in a header; see receive.Config.IDHeader.
//
// A source holds about 8 MiB of compressed records for each broker, or two batches if those are larger.
// If records compress very well, pass a smaller [kgo.FetchMaxBytes].
//
// # Losses
//
// Set the topics' retention above the consumer's longest outage, and do not compact topics whose every
// record counts: the source cannot see what compaction removes. It reports a [receive.Loss] in these cases:
//
//   - Retention deletes unread records. The source goes on at the oldest record. Its count of missing
//     offsets includes transaction markers. While the backlog is full, it reports that without a count.
//   - A partition loses its newest records. The source goes back to where the log differs from what it has read,
//     or at least a day if the broker cannot show that place. It misses the loss if it had read none of those records.
//   - The topic is deleted. If it is created anew while no instance runs, the source notices only if it has
//     a position and the brokers' addresses are unchanged.
//   - Another consumer uses the group, even one on a clone of the database. The source reads again what
//     another outbox's consumer took.
//   - The group is gone, and there is no position. The source goes back at least a day, and reports a loss if that skips
//     records or the partition has dropped some. Before Kafka 2.8, topics have no ids, so this happens even with a position.
//   - The database is restored from a backup without positions. The source misses this if the group's last
//     acknowledged record is gone, was aborted or has an old timestamp.
//
// # Failing over to a mirror
//
// Let MirrorMaker copy the group's offsets (sync.group.offsets.enabled=true), and keep the records' timestamps.
// The source goes on at the copied offset, or earlier if a record before that offset is newer than all that it
// has read. It reports the change of topic as a loss, because the mirror may lack the newest records.
//
// A copied offset is usually a little early, so some records come again. The inbox drops repeated CloudEvents.
// Plain records have new ids in the mirror, and are handled twice.
//
// Fail back in the same way. If you set the offsets by hand, also run "outbox skip", because the
// consumer may still have its old position in the first cluster.
package kafka

// Where to change what:
//
//	publish.go, client.go             sending a call's batches
//	event.go, key.go, partition.go    a message's record, and its partition
//	transaction.go                    each lane's transactional producer
//	errors.go, ping.go, probe.go      what a refusal means, and checks of the brokers
//	source.go, member.go, cursor.go   receiving: one stay in the group, and each partition's state
//	store.go, commit.go, mark.go      storing records, and then committing the group's offset
//	position.go                       a position's stored form
//	survey.go, offsets.go, topics.go  what the brokers and the database say about the partitions
//	place.go, plan.go, adopt.go       where a partition goes on
//	undecided.go, stranger.go         whether another program or consumer has moved the group
//	loss.go, epoch.go, verify.go      finding losses, and their reports
//	look.go                           how many records wait
//	publish/internal/track/           how a Source moves its positions

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/missing"
)

// Config configures a publisher. The zero value works.
type Config struct {
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Topic maps a message's topic to a Kafka topic. An invalid name fails the message
	// permanently. Default: the topic itself.
	Topic func(topic string) string
	// CreateTopics lets brokers create missing topics with their default number of partitions,
	// if they are configured to. Default: off.
	CreateTopics bool
	// MissingGrace is how long a topic may be unknown before its messages fail permanently.
	// Waiting costs no attempt. A negative value fails them at once. Default: 45s.
	MissingGrace time.Duration
	// PlainHeaders names the message headers that are also sent under their own names; "*"
	// names all. Default: only traceparent and tracestate.
	PlainHeaders []string
	// Base64Keys names the topics whose records have binary keys, by the message's topic or by Kafka's; "*" names all.
	// There a message's key must be standard base64, with padding and without line breaks, or the message fails
	// permanently. The decoded bytes are the record's key, so a new key schema in a schema registry makes new keys.
	// Default: none.
	Base64Keys []string
	// Partitioner chooses a key's partition. Changing it moves keys to other partitions.
	// Default: [Murmur2].
	Partitioner Partitioner
	// MaxBytes limits the uncompressed size of a batch, and of a message with its headers. A
	// larger message fails permanently. Set it to the topics' max.message.bytes. Default: 1
	// MiB.
	MaxBytes int
	// Clients limits concurrent Publish calls; further calls wait. With TransactionalID, each lane has
	// its own client, which serves one call at a time, and Clients limits the number of idle clients. A
	// value below the number of lanes then causes reconnects. Default: 8, or 64 with TransactionalID.
	Clients int
	// TransactionalID enables transactions, so that brokers fence a relay that has lost its
	// lease. A lane's transactional id is this value, a dash and the lane number. All relays of
	// an outbox must use the same value, and no other outbox may share the value or the
	// publisher. Consumers must read committed. Default: no transactions.
	TransactionalID string
}

const (
	defaultMaxBytes = 1 << 20
	defaultClients  = 8
	defaultLanes    = 64
	// partitionsEvery is how often a client looks for new partitions. Until all have, they disagree on a key's partition.
	partitionsEvery = 10 * time.Second
	// transactionTimeout is the broker's timeout for a transaction.
	transactionTimeout = 30 * time.Second
	// minBytes is the lowest valid Config.MaxBytes. Any message without payload and headers fits in it.
	minBytes = 16 << 10
	maxBytes = 64 << 20 // below the client's request size limit
)

func (c Config) withDefaults() (_ Config, err error) {
	c.Source, err = event.Source(c.Source)
	if err != nil {
		return c, fmt.Errorf("kafka publisher: %w", err)
	}
	if c.Topic == nil {
		c.Topic = func(topic string) string { return topic }
	}
	c.MaxBytes = cmp.Or(c.MaxBytes, defaultMaxBytes)
	if c.MaxBytes < minBytes || c.MaxBytes > maxBytes {
		return c, fmt.Errorf("kafka publisher: Config.MaxBytes must be from %d to %d, got %d", minBytes, maxBytes, c.MaxBytes)
	}
	if c.Clients == 0 {
		c.Clients = defaultClients
		if c.TransactionalID != "" {
			c.Clients = defaultLanes
		}
	}
	if c.Clients < 0 {
		return c, fmt.Errorf("kafka publisher: Config.Clients must be positive, got %d", c.Clients)
	}
	return c, nil
}

// Publisher publishes to Kafka. It is safe for concurrent use.
type Publisher struct {
	cfg     Config
	options []kgo.Opt
	missing missing.Topics
	clients chan *client // without transactions
	lanes   lanes        // with transactions
	closed  chan struct{}
	once    sync.Once
}

// Connect returns a publisher for a comma-separated list of host:port addresses. The default
// port is 9092. It does not wait for a broker: messages are [relay.Unavailable] whenever none
// is reachable. Options set credentials, TLS and compression ([kgo.ProducerBatchCompression],
// snappy by default). They cannot override this package's settings, such as acknowledgements
// and batching. Connect ignores [kgo.RecordPartitioner]: set [Config.Partitioner] instead.
func Connect(brokers string, cfg Config, options ...kgo.Opt) (*Publisher, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	hasher, err := cfg.Partitioner.hasher()
	if err != nil {
		return nil, err
	}
	connection, err := connectionTo(brokers)
	if err != nil {
		return nil, fmt.Errorf("kafka publisher: %w", err)
	}
	p := &Publisher{cfg: cfg, clients: make(chan *client, cfg.Clients), closed: make(chan struct{})}
	p.missing.Grace = cfg.MissingGrace
	p.options = append(slices.Concat([]kgo.Opt{kgo.ClientID("outbox-relay"), kgo.MetadataMaxAge(partitionsEvery)}, options, connection),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ManualFlushing(),
		kgo.MaxBufferedRecords(1<<30),                  // in effect no limit: a call's size bounds the buffer
		kgo.ProducerBatchMaxBytes(int32(cfg.MaxBytes)), //nolint:gosec // at most maxBytes
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(hasher)),
		kgo.RecordRetries(8),
		kgo.UnknownTopicRetries(4),
		kgo.ProduceRequestTimeout(5*time.Second),
	)
	if cfg.CreateTopics {
		p.options = append(p.options, kgo.AllowAutoTopicCreation())
	}
	if cfg.TransactionalID != "" {
		p.lanes = lanes{most: cfg.Clients, clients: make(map[int]*laneClient)}
		k, err := newClient(p.transactional(0)...)
		if err != nil { // invalid options
			return nil, fmt.Errorf("kafka publisher: %w", err)
		}
		k.Close()
		return p, nil
	}
	for range cfg.Clients {
		p.clients <- &client{options: p.options}
	}
	c := <-p.clients // detect invalid options now
	defer func() { p.clients <- c }()
	if err := c.open(); err != nil {
		return nil, err
	}
	return p, nil
}

// KeepsOrder implements [relay.Orderer]. A message is accepted, and arrives, only if the
// earlier messages of its key in the call were accepted.
func (p *Publisher) KeepsOrder() bool { return true }

// Close closes the publisher. Calls in progress fail their unacknowledged messages.
func (p *Publisher) Close() error {
	p.once.Do(func() {
		close(p.closed)
		go func() {
			if p.cfg.TransactionalID != "" {
				p.lanes.close()
				return
			}
			for range p.cfg.Clients {
				(<-p.clients).drop()
			}
		}()
	})
	return nil
}

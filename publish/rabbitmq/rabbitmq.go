// Package rabbitmq publishes to RabbitMQ over AMQP 0-9-1, and receives from it. A message is accepted only
// when the broker has confirmed it and has not returned it.
//
// # What a consumer gets
//
// Each message is a CloudEvent 1.0 in the AMQP binding's binary mode. The body is the exact
// payload. The attributes of package cloudevents are string headers with the prefix
// cloudEvents_. In addition, cloudEvents_nodata is true for a nil payload. The properties
// content_type, message_id and type come from the message, timestamp is the enqueue time in
// seconds, and delivery_mode is persistent. A content type that begins with
// application/cloudevents would announce structured mode, so it travels in
// cloudEvents_datacontenttype instead. [Decode] restores the message.
//
// # Exchanges and queues
//
// Unless Config.Route says otherwise, a message goes through the default exchange to the queue
// named after its topic. Operators create exchanges, queues and bindings, though
// Config.CreateQueues can create the default exchange's queues. The publisher checks each
// exchange once per connection and sends every message as mandatory. A message without an
// exchange or queue waits for Config.MissingGrace and then fails permanently.
//
// If events without a subscriber are normal, set Config.AllowUnrouted. Messages to named exchanges are then
// not mandatory, so a forgotten binding loses them unnoticed. The exchange must still exist.
//
// # What RabbitMQ promises
//
//   - Use quorum queues. Their confirm means that a majority of replicas have the message on
//     disk. One exception in version 4.3: a queue created less than half a second before the
//     server is killed comes back empty. CreateQueues therefore waits a second.
//   - A durable classic queue confirms once its only node has written the message to a file,
//     possibly unsynced. The message survives a server crash, but may not survive a power
//     failure or the loss of the machine.
//   - A transient or exclusive queue loses confirmed messages in a restart. The publisher
//     cannot detect such a queue. Do not use one.
//   - A confirm means that every queue the message was routed to has it. The mandatory flag
//     ensures that there was one. An alternate exchange or an unread queue also counts.
//   - RabbitMQ does not remove duplicates. A retry after a lost confirm is stored twice; the
//     consumer's inbox removes it by id.
//   - A queue with x-max-length drops its oldest messages, even unread ones. With overflow
//     reject-publish, new messages wait in the outbox instead. A time to live or a delivery
//     limit also drops messages.
//   - A queue that has lost its majority or its node confirms nothing. Calls time out, which
//     holds back the topic.
//
// # Order
//
// The publisher pipelines the messages of a call. It does not implement [relay.Orderer],
// because a broker that refuses one message still accepts the next. The relay therefore keeps
// one message per key in flight, for many keys at once. Competing consumers and requeues break
// the order. Use a single active consumer per queue. To scale out, use a consistent hash
// exchange on the cloudEvents_subject header, which holds the key.
//
// # Outages and backpressure
//
// A broker that is unreachable, or blocks publishers during a memory or disk alarm, is [relay.Unavailable].
// The call that first encounters the alarm times out; later calls fail at once until the alarm clears.
// If the server closes a channel at that moment, the client may miss the alarm, and later calls time out too.
//
// A nack, which a full queue sends, is [relay.Backpressure]. Each retry adds a copy
// to the other queues that the message is routed to. A missing permission is
// backpressure too.
//
// # Tokens
//
// For a credential that expires, such as an OAuth 2 token, pass [Connect] an
// [amqp.Authentication] whose Response returns the current one. Response must be safe
// for concurrent use. When the server refuses access and the response has changed,
// the publisher connects again and resends within the same call. Recent servers close
// the connection instead, which has the effect of a short outage.
//
// # Receiving
//
// A [Source] reads one queue, which nothing else may read. The user needs the permission read on the queue, and
// configure to declare or check it. To bind it, the user also needs write on the queue and read on the exchange.
//
// One instance consumes, and the others stand by. The source acknowledges messages once they are stored. It
// gives the rest back only by closing its connection, and the server then delivers them to the next instance, in order
// and before newer ones. That happens at once if an instance stops or is killed, and after about 15 seconds
// if it hangs. If its node of a cluster fails, RabbitMQ 4.3 waits a minute.
//
// The source declares a missing queue as a quorum queue with a single active consumer and, in effect,
// no delivery limit. An existing queue must be durable, neither auto-delete nor with x-expires, and one of these:
//
//   - A quorum queue with x-single-active-consumer=true, no x-delayed-retry-type, and no x-delivery-limit from 0
//     to 999999999. RabbitMQ 3 also takes -1 as a limit.
//   - A classic queue without x-max-priority. Unless it has a single active consumer, the source consumes exclusively.
//
// The source refuses other queues. With SourceConfig.SingleInstance, it reads any classic or quorum queue.
// It learns a queue's arguments from refused declarations, which the server logs. If it cannot learn them, it logs a warning
// and waits until the queue has no other consumer. It also warns of a time to live, a length limit that drops messages,
// and a quorum queue that leaves its delivery limit to the server. It cannot see policies: none may give the queue an expiry,
// a delivery limit or delayed retries. In a quorum queue, messages with a higher priority overtake others, so give all
// messages of a key the same.
//
// The source reports a [receive.Loss] if a queue that it has read is missing, and if the queue has more readers
// than the consumer has instances for 90 seconds, or for three heartbeats if that is longer. A quorum queue hides
// readers on standby, so each instance also consumes an empty auto-delete queue, whose name is the queue's with the suffix
// ".outbox-readers". Without the permissions configure and read on that queue, the source logs a warning.
//
// A consumer that names its producers mends a missing queue's loss once it has bound the new queue. Until then, an empty queue
// with the suffix ".outbox-lost" reminds all instances of that. Without the permission configure on it, the loss is also recorded.
//
// The source misses a deleted queue if something else declares it again first, such as a publisher with Config.CreateQueues.
// On a quorum queue with a single active consumer, it misses a reader that is not an outbox's consumer.
//
// The source takes up to 500 messages ahead, and stops reading while their headers and bodies fill 32 MiB. It may hold them
// for hours while the backlog is full, so it lifts the consumer timeout of RabbitMQ 4.3. Older
// servers close the channel at that timeout. Another instance then takes over, in order.
//
// Attributes may have the prefix cloudEvents_ or cloudEvents:. Headers may have any size, and strings and byte arrays
// stay exact. Other values become text, and tables and arrays become JSON. In that JSON, base64 stands for
// bytes that are not UTF-8 text, and for the AMQP encoding of what JSON cannot hold or is nested more than 100 deep.
//
// A plain message's id is its message_id, and its topic is the queue's name. Its properties type, correlation_id,
// reply_to, content_encoding, message_id, app_id, user_id, expiration, timestamp and priority count as headers, so
// receive.Config.KeyHeader and TypeHeader can name them. So does its routing_key, if it came through a named
// exchange. If a header has the same name, the property's name gets the prefix "amqp.".
package rabbitmq

// Where to change what:
//
//	dial.go, connection.go, credential.go  connecting, and renewing a token
//	publish.go, wave.go, channel.go        sending, and waiting for confirms
//	event.go, properties.go                what a message holds
//	errors.go, probe.go                    what a refusal means, and checks of the broker
//	source.go, consume.go, reader.go       receiving
//	queue.go, settings.go                  which queues a Source accepts
//	shared.go                              whether another program reads the queue
//	frames.go, fields.go, delivery.go      decoding a message's headers and properties
//	valve.go                               a Source's limit on memory

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/missing"
)

// Config configures a publisher. The zero value works.
type Config struct {
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Route maps a topic to an exchange and a routing key. The message fails permanently if
	// either exceeds 255 bytes or both are empty. Default: the default exchange ("") and the
	// topic, which selects the queue of that name.
	Route func(topic string) (exchange, key string)
	// CreateQueues creates missing queues of the default exchange as a [Source] would: as quorum queues with a
	// single active consumer and, in effect, no delivery limit. RabbitMQ allows no basic.get on such a queue. Default: off.
	CreateQueues bool
	// AllowUnrouted accepts a message that a named exchange routes to no queue, as is normal for an event without
	// a subscriber. The broker drops it. Default: off, so it waits for MissingGrace and then fails permanently.
	AllowUnrouted bool
	// MaxBytes limits the payload size; a larger message fails permanently. Set it to the
	// broker's max_message_size, since exceeding that closes the channel. Default: 16 MiB, as
	// in RabbitMQ 4.
	MaxBytes int
	// Channels limits concurrent Publish calls; further calls wait. Default: 16.
	Channels int
	// MissingGrace is how long an exchange, queue or binding may be missing before its
	// messages are refused for good. A negative value refuses them at once. Default: 45s.
	MissingGrace time.Duration
	// PlainHeaders names the message headers that are also sent under their own names. "*" selects all headers
	// except those that begin with "x-". CC and BCC are never selected; traceparent and tracestate always are.
	PlainHeaders []string
	// Properties names the message headers that also set the property of the same name: correlation_id, reply_to,
	// app_id, content_encoding, expiration (in milliseconds) or priority. A value that does not fit fails the message
	// permanently, with an error that gives the limit. Default: none.
	Properties []string
}

const (
	defaultMaxBytes = 16 << 20
	defaultChannels = 16
)

func (c Config) withDefaults() (_ Config, err error) {
	c.Source, err = event.Source(c.Source)
	if err != nil {
		return c, fmt.Errorf("rabbitmq publisher: %w", err)
	}
	if err := properties.Check(c.Properties); err != nil {
		return c, fmt.Errorf("rabbitmq publisher: %w", err)
	}
	if c.Route == nil {
		c.Route = func(topic string) (exchange, key string) { return "", topic }
	}
	c.MaxBytes, c.Channels = cmp.Or(c.MaxBytes, defaultMaxBytes), cmp.Or(c.Channels, defaultChannels)
	switch {
	case c.MaxBytes < 0:
		return c, fmt.Errorf("rabbitmq publisher: Config.MaxBytes must be positive, got %d", c.MaxBytes)
	case c.Channels < 0:
		return c, fmt.Errorf("rabbitmq publisher: Config.Channels must be positive, got %d", c.Channels)
	}
	return c, nil
}

// Publisher publishes to RabbitMQ. It is safe for concurrent use. It leaves ordering to the
// relay.
type Publisher struct {
	cfg     Config
	servers *serverList
	options amqp.Config
	places  chan struct{} // one token per active call
	closed  chan struct{}
	once    sync.Once

	missing  missing.Topics
	returned missing.Topics // by message id

	mu      sync.Mutex
	idle    []*slot     // the most recently used is last
	conn    *connection // nil until needed
	dialing *dialing
}

// Connect returns a publisher with its own connection to one of servers, a comma-separated list of URLs:
// amqp://user:password@host:5672/vhost, or amqps:// for TLS. It does not wait for a server: messages are
// [relay.Unavailable] whenever none is reachable. It drops a connection that is silent for nine seconds.
// Options set credentials, the virtual host and TLS, and override the URLs. The client's own recovery is off,
// because it forgets unconfirmed messages. Certificate and key files named in a URL are limited to 1 MiB.
func Connect(servers string, cfg Config, options amqp.Config) (*Publisher, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	p := &Publisher{cfg: cfg, options: options, places: make(chan struct{}, cfg.Channels), closed: make(chan struct{})}
	p.missing.Grace, p.returned.Grace = cfg.MissingGrace, cfg.MissingGrace
	p.servers, err = parseServers(servers)
	if err != nil {
		return nil, fmt.Errorf("rabbitmq publisher: %w", err)
	}
	for range cfg.Channels {
		p.idle = append(p.idle, &slot{})
	}
	return p, nil
}

// Close closes the publisher and its connection. Calls in progress fail their unconfirmed
// messages.
func (p *Publisher) Close() error {
	p.once.Do(func() {
		close(p.closed)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.conn != nil {
			go p.conn.close()
		}
	})
	return nil
}

// Package amqp1 publishes to brokers that speak AMQP 1.0: Azure Service Bus, ActiveMQ Artemis and RabbitMQ 4.
// A message is accepted when the broker settles it with the outcome accepted. The outcomes released and
// modified do not count.
//
// The support for Service Bus follows Microsoft's documentation. It has never run against the service.
//
// # What a consumer gets
//
// Each message is a durable CloudEvent 1.0 in binary mode. Its attributes are application properties with the
// prefix cloudEvents_, and its payload is one data section. [Decode] restores the message.
//
// The message-id is the message's id, with a suffix for a replay. Service Bus drops duplicates by it, if the
// entity detects them, so there it ends in a hash of the source, the topic and the address.
// The publisher assumes that Service Bus remembers only the ids of messages that it has stored.
// Artemis drops duplicates only with Config.DuplicateID, and RabbitMQ drops none.
//
// The group-id is the key. Service Bus calls it the session id. A key that is empty, has more than 128 bytes or has
// a control character becomes "sha256-" and its hash in hex. A message without a key has its id there.
//
// # Order
//
// The publisher sends the messages of a call without waiting for their outcomes. It does not implement
// [relay.Orderer], because a broker goes on after it has refused a message. The relay therefore keeps one
// message per key in flight, for many keys at once.
//
// # What a broker drops
//
// Some brokers accept a message and drop it, and do not tell the sender. Artemis does so if a multicast address has
// no queue, if a full address has the policy DROP, or if a queue is disabled or purges without consumers.
// Service Bus does so if no subscription of a topic matches.
//
// On Artemis, send-to-dla-on-no-route and a dead-letter-address keep a new message that no queue of its address takes.
// A purging queue still drops what it holds when its last consumer leaves. If diverts connect addresses, give them the
// policy PAGE. Otherwise, while one is full, each retry can add a copy to the others.
//
// # Errors
//
// A message that the broker releases has reached no queue, so its address counts as missing. A message that is too large
// fails permanently, or costs an attempt if the broker ends the link for it.
// These cost no attempt: the outcome modified, a rejection without a reason, a full, disabled or
// forbidden address, a second without credit, throttling, an internal error, a timeout, and the end of the link or the connection.
// Any other rejection costs an attempt.
//
// A full or forbidden address does not stop the others. A message that waits for credit may still arrive after it has failed.
//
// # Limits and quotas
//
// Artemis has no limit on the payload, but the headers must fit its journal's buffer, about 490 KB by default. RabbitMQ takes
// 16 MiB by default. On Service Bus, a property may have 32 KB, and all together 64 KB.
//
// The publisher uses one link for each address, and one connection for every 48 links. An unused link closes within eight
// minutes. After an internal error, a timeout or an unknown error, it replaces the connection, at most once a second.
package amqp1

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/missing"
	"github.com/outbox-suite/outbox/publish/internal/seldom"
)

const name = "amqp1 publisher"

// Config configures a publisher. The zero value works.
type Config struct {
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Prefix goes before the topic in its address. If the address begins with /queues/ or /exchanges/,
	// as those of RabbitMQ do, the topic is percent-encoded. Encode the prefix yourself.
	Prefix string
	// Address maps a topic to its address, in place of Prefix. The result is used as it is. An empty
	// result fails the message permanently.
	Address func(topic string) string
	// Multicast tells Artemis that the addresses are multicast. Artemis then accepts and drops a message whose address
	// has no queue. Default: they are anycast, so Artemis creates a missing queue or refuses the message.
	Multicast bool
	// MissingGrace is how long an address may be missing. A negative value refuses its
	// messages at once. Default: 45s, and no limit on Service Bus.
	MissingGrace time.Duration
	// PlainHeaders names the message headers that also become application properties under their own names;
	// "*" means all. The headers traceparent and tracestate always do.
	PlainHeaders []string
	// Properties names the message headers that also set the property of the same name: correlation_id, reply_to,
	// reply_to_group_id, subject or content_encoding. Default: none.
	Properties []string
	// DuplicateID also sends an id in _AMQ_DUPL_ID, so that Artemis drops duplicates. That can lose a message:
	// Artemis may remember the id of one that it refuses, and then accepts and drops the retry. Default: false.
	DuplicateID bool
}

// Publisher publishes to an AMQP 1.0 broker. It is safe for concurrent use. It leaves ordering to the relay.
type Publisher struct {
	cfg      Config
	servers  []server
	first    atomic.Uint32 // counts the servers that failed; the next one is tried first
	options  amqp.ConnOptions
	tokens   TokenFunc      // nil unless the broker is Service Bus
	missing  missing.Topics // by address
	released missing.Topics // by message

	life   context.Context //nolint:containedctx // it ends with Close
	cancel context.CancelFunc
	open   sync.WaitGroup // counts the connections

	mu       sync.Mutex
	links    map[string]*link // by address
	conns    []*connection
	renewals seldom.Limit // of connections that may be faulty
}

// A server is one place to connect to.
type server struct {
	host, port string
	secure     bool
	login      amqp.SASLType // from its URL, or nil
}

// Connect returns a publisher for the servers, which are URLs with commas between them, such as
// amqp://user:password@host:5672 or amqps://host. It connects when it first needs to, and tries the servers in turn.
//
// A URL's user replaces options.SASLType. Without either, the login is anonymous. Each new connection calls
// options.SASLType, so that function may read a password that changes. The default of options.IdleTimeout is 30s.
func Connect(servers string, cfg Config, options amqp.ConnOptions) (_ *Publisher, err error) {
	cfg.Source, err = event.Source(cfg.Source)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if err := properties.Check(cfg.Properties); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if cfg.Prefix != "" && cfg.Address != nil {
		return nil, fmt.Errorf("%s: Config.Prefix and Config.Address exclude each other: set one", name)
	}
	p := &Publisher{cfg: cfg, options: options, links: make(map[string]*link)}
	for text := range strings.SplitSeq(servers, ",") {
		s, err := parseServer(strings.TrimSpace(text))
		if err == nil && !s.secure && options.TLSConfig != nil {
			err = errors.New("it has TLS settings: write amqps://")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: server %d: %w", name, len(p.servers)+1, err)
		}
		p.servers = append(p.servers, s)
	}
	if options.SASLType == nil {
		p.options.SASLType = amqp.SASLTypeAnonymous()
	}
	if options.TLSConfig == nil {
		p.options.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if options.IdleTimeout == 0 {
		p.options.IdleTimeout = 30 * time.Second
	}
	p.missing.Grace, p.released.Grace = cfg.MissingGrace, cfg.MissingGrace
	p.life, p.cancel = context.WithCancel(context.Background())
	return p, nil
}

// parseServer reads a server's URL. Its error does not show the URL, which may hold a password.
func parseServer(text string) (server, error) {
	u, err := url.Parse(text)
	if err != nil || !namesOnlyServer(u) {
		return server{}, errors.New("its URL cannot be used: give a host, and a number as its port")
	}
	s := server{host: u.Hostname(), port: u.Port(), secure: u.Scheme == "amqps"}
	switch {
	case s.port != "":
	case s.secure:
		s.port = "5671"
	default:
		s.port = "5672"
	}
	if u.User != nil {
		password, _ := u.User.Password()
		s.login = amqp.SASLTypePlain(u.User.Username(), password)
	}
	return s, nil
}

// Close closes the publisher and its connections. Calls in progress fail their unsettled messages.
func (p *Publisher) Close() error {
	p.mu.Lock()
	p.cancel()
	p.mu.Unlock()
	p.open.Wait()
	return nil
}

// namesOnlyServer reports whether u is an AMQP URL with a host and nothing after it.
func namesOnlyServer(u *url.URL) bool {
	isAMQP := u.Scheme == "amqp" || u.Scheme == "amqps"
	rest := strings.Trim(u.Path, "/") + u.RawQuery + u.Fragment
	return isAMQP && u.Hostname() != "" && rest == ""
}

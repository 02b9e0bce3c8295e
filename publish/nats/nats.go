// Package nats publishes to NATS JetStream, and receives from it. A message is accepted only when the stream has
// acknowledged it.
//
// # What a consumer gets
//
// Each message is a CloudEvent 1.0 in the NATS binding's binary mode. The body is the exact
// payload. The attributes of package cloudevents are percent-encoded headers with the prefix
// ce-. In addition, ce-nodata is true for a nil payload. Message headers that are not
// attributes travel in ce-headers, so the server cannot take one for a command such as
// Nats-Rollup. [Decode] restores the message.
//
// # Subjects and streams
//
// The subject is the topic, mapped by Config.Subject. An invalid subject fails the message
// permanently. Operators create the streams. If no stream covers a subject, the subject's messages
// wait for Config.MissingGrace and then fail permanently. An unreachable server or a stream without
// a leader is [relay.Unavailable], and so is a server whose storage is full. A full stream or account is [relay.Backpressure].
// With limits retention, a stream keeps acknowledged messages, so give it a maximum age. This package never alters a stream.
//
// If the account maps subjects, set Config.Stream. Without it, a stream that is down
// looks like a missing one. A stream in another account looks missing even then, so raise
// Config.MissingGrace for it.
//
// # What JetStream promises
//
//   - A stream with file storage keeps acknowledged messages when a server process dies. By
//     default the server syncs to disk every two minutes, so with one replica a power failure
//     can lose recent messages. With three replicas on independent machines, two hold a message
//     before it is acknowledged. If that is not enough, set sync_interval: always.
//   - A stream with memory storage loses its messages when all its servers restart. One with async persist mode loses
//     the last in a crash, and one with interest retention and no consumer drops them all. Messages for such a stream are
//     [relay.Backpressure], unless Config.Volatile is set. The publisher asks about a stream at its first message, when
//     its sequences start anew, and every five seconds. It accepts a stream about which the server does not answer.
//   - A stream acknowledges and drops a message whose Nats-Msg-Id it has seen within its duplicate
//     window, two minutes by default. That counts as success. The header stands for the event's id,
//     source and subject, and a replay has a new one. Retries after the window are stored again; the consumer's inbox
//     removes them.
//   - A maximum age, or a stream limit with the discard policy old, can delete unread messages.
//   - A stream without acknowledgements (no_ack) never accepts anything here.
//   - A stream with interest retention acknowledges and drops a message that no
//     consumer's filter matches.
//   - Use NATS 2.11 or later. A 2.10 cluster can acknowledge a retry that it never
//     stored. The publisher detects that. [Publisher.Probe] warns of an older server.
//   - A cluster can know the id of a message that it has refused or not yet stored. For
//     example, 2.10.27 and 2.11.8 keep the ids that a full stream refuses. The publisher
//     then sends the message without the id, so it may be stored twice.
//
// # Order
//
// The publisher pipelines up to Config.Window messages across all calls. It does not implement
// [relay.Orderer], because a server that refuses one message still accepts the next. The relay
// therefore keeps one message per key in flight, for many keys at once.
//
// # Receiving
//
// A [Source] pulls from a durable consumer that all its instances share. Create the stream yourself, with any
// retention. The source creates the durable if it is missing, and starts at the oldest message. On interest
// retention, start the source before the producer. To start later, set receive.Config.Start.
// The source refuses a durable that pushes, lacks explicit acknowledgements, limits deliveries, omits payloads, skips messages or expires.
// No other program may use the durable.
//
// The consumer's position in the stream is stored with its messages. If the durable is ahead of it, as after a failover of
// the database, the source reads the missing messages from the stream. It reports a [receive.Loss] if the stream no longer has
// them, or if another consumer uses the durable. If another program has moved a durable that you created while the source was stopped,
// the source waits for an operator. It never deletes a durable.
//
// If the durable is deleted, the source creates it again at the position. If you create it anew at an earlier sequence, the
// source goes back there, unless the durable also gains a subject. At a later sequence, it waits for an operator. In a mirror of the same name, the
// source keeps its position if the mirror has the message there.
//
// If the durable's filter gains a subject, the source first reads that subject's earlier messages straight from the stream. It begins
// after the consumer's start, its last skip, and what it has read of the subject before. A work-queue stream keeps the messages
// that are read this way. The source never edits the filter: it fails while that differs from SourceConfig.Subjects.
//
// JetStream splits messages among instances and redelivers them out of order. But it numbers all
// deliveries of a durable, so an instance notices each one that it did not get. It then reads the missing
// messages straight from the stream, and stores them first. So order depends on no timeout.
//
// On NATS 2.11 and later, the source's durable pins one instance and the others stand by. Another
// takes over about five seconds after the pinned one dies or stalls. A durable without the priority policy pinned_client
// keeps order too, but several instances then repeat each other's work. A longer ack_wait can delay a takeover.
//
// A message that is read straight from the stream travels in base64. The source reads some that way to check its
// position. Across a leaf node, max_payload must therefore be half again as large as the largest message.
// Otherwise the server closes the leaf connection at each attempt.
//
// An instance holds two batches of at most 4 MiB each, or larger ones if a message needs that. While it reads straight from
// the stream, it holds up to 25 MiB more. A plain message has no key
// unless a header holds it. Its id is its position and time in the stream; to use Nats-Msg-Id, name that as the id header.
//
// The user must be allowed to subscribe to its reply subjects, and to publish to these, where S is the stream and D
// the durable. With a domain, $JS.DOMAIN.API replaces $JS.API.
//
//	$JS.API.CONSUMER.INFO.S.D
//	$JS.API.CONSUMER.MSG.NEXT.S.D
//	$JS.API.CONSUMER.UNPIN.S.D
//	$JS.API.STREAM.MSG.GET.S
//	$JS.ACK.>
//	$JS.API.CONSUMER.CREATE.S.>  if the durable is missing
//	$JS.API.STREAM.NAMES         if SourceConfig.Stream is empty
//	$JS.API.STREAM.INFO.S        optional: to refuse a subject that S cannot carry, and to judge losses better
//
// # Losses
//
// The source reports a [receive.Loss] in these cases:
//
//   - The stream's limits or a purge drop unread messages, even while the backlog is full. The server does not say which subjects it dropped,
//     so a source with a filter reports a possible loss if it was stopped or behind.
//   - The database loses messages that the stream has removed.
//   - The durable of an interest stream is deleted while messages wait or arrive.
//   - The stream is created anew, or loses its end in a power failure. The source reads the new messages
//     that reuse old sequences.
//   - Another consumer uses the durable. The source also reads what the other took, if the stream still has it.
//   - The durable has passed messages of a subject that it has gained, and they may be from before a skip.
//   - There is no position, and the durable is deleted or the inbox lacks the last acknowledged messages.
//     Without a position, a purge or a power failure may go unseen.
//
// It cannot see a message removed from the middle of the stream, or a power failure that takes only unread messages.
// With a filter, it cannot see what an interest or work-queue stream drops, or what any stream drops during an election or
// stall of under 15 seconds. It can miss a subject that leaves the filter and returns within a second.
//
// A report can be false. Without the permission for STREAM.INFO, this happens if the durable is new and the message at the position is gone,
// or if a source with a filter was stopped or behind on an interest or work-queue stream.
// With a filter on a clustered work-queue stream, it happens if a database write takes longer than the durable's ack_wait.
// A restore can also cause a report, if the backup is older than the durable or holds a pending "outbox skip".
package nats

// Where to change what:
//
//	publish.go, event.go             sending, and what a message holds
//	errors.go, missing.go, probe.go  what a refusal means, and checks of the streams
//	volatile.go                      streams that do not keep their messages
//	source.go, open.go, durable.go   receiving: finding or creating the durable
//	reader.go, pull.go, delivery.go  pulling messages, and storing them in order
//	scanner.go, stream.go            reading straight from the stream
//	mark.go, look.go                 the position, and comparing the durable with it
//	adopt.go, skip.go                the first position, and an operator's skip
//	ledger.go, record.go, gain.go    how far each subject is read, and a filter that changes
//	undecided.go                     whether another program has moved the durable
//	loss.go, presence.go             finding losses, and their reports
//	permission.go, subjects.go       missing permissions, and subjects that the stream lacks
//	publish/internal/track/          how a Source moves its positions

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/missing"
)

// Config configures a publisher. The zero value works.
type Config struct {
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Subject maps a topic to a subject. An invalid or reserved subject fails the message
	// permanently. Default: the topic itself.
	Subject func(topic string) string
	// Stream is the stream that must store every message. A message whose subject belongs to another
	// stream fails permanently. Default: any stream.
	Stream string
	// Domain is the JetStream domain, for streams behind a leaf node. Default:
	// the server's own.
	Domain string
	// Window limits the unacknowledged messages across all calls. Default: 1024.
	Window int
	// MissingGrace is how long a subject may have no stream before its messages are
	// refused for good. A negative value refuses them at once. Default: 45s.
	MissingGrace time.Duration
	// PlainHeaders names the message headers that are also sent under their own names;
	// "*" means all. Status, Description and headers with "Nats-" in their name or value
	// never get such a copy. traceparent and tracestate always do.
	PlainHeaders []string
	// ProbeSubject selects the streams that Probe inspects if Stream is empty, for
	// example "shop.>". Default: all streams of the account.
	ProbeSubject string
	// Volatile accepts a stream that can lose what it has acknowledged: one with memory storage, with persist mode
	// async, or with interest retention and no consumer. Default: such a stream's messages wait, at no attempt.
	Volatile bool
}

func (c Config) withDefaults() (_ Config, err error) {
	c.Source, err = event.Source(c.Source)
	if err != nil {
		return c, fmt.Errorf("nats publisher: %w", err)
	}
	if c.Subject == nil {
		c.Subject = func(topic string) string { return topic }
	}
	c.Window = cmp.Or(c.Window, 1024)
	if c.Window < 0 {
		return c, fmt.Errorf("nats publisher: Config.Window must be positive, got %d", c.Window)
	}
	return c, nil
}

// Publisher publishes to JetStream. It is safe for concurrent use. It leaves ordering to the
// relay.
type Publisher struct {
	cfg    Config
	conn   *nats.Conn
	js     jetstream.JetStream
	own    bool          // the publisher owns the connection
	window chan struct{} // one token per message in flight
	closed chan struct{}
	once   sync.Once
	first  error // why the first attempt to connect failed

	verdicts verdicts
	missing  missing.Topics // by subject
	denied   sync.Map       // subjects that the user may not publish to
	deaf     atomic.Bool    // set if the user may not subscribe to its reply inbox
}

// Connect returns a publisher with its own connection to servers, a comma-separated list of
// URLs as for [nats.Connect]. It does not wait for a server: messages are [relay.Unavailable]
// whenever none is reachable. It reconnects indefinitely, and drops a connection that is silent
// for ten seconds. Options set credentials and TLS, and take precedence over these settings.
func Connect(servers string, cfg Config, options ...nats.Option) (*Publisher, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	servers, err = checkServers(servers)
	if err != nil {
		return nil, fmt.Errorf("nats publisher: %w", err)
	}
	all := slices.Concat(watchful(), []nats.Option{
		nats.Name("outbox relay"),
		nats.RetryOnFailedConnect(true),
		nats.MaxReconnects(-1),
		nats.IgnoreAuthErrorAbort(),
		nats.ReconnectWait(250 * time.Millisecond),
		// Buffer nothing while disconnected: the message fails and the relay retries it.
		nats.ReconnectBufSize(-1),
		nats.ReconnectOnFlusherError(),
	}, options)
	failures := make(chan error, 1)
	conn, err := nats.Connect(servers, append(all, tellFailures(failures))...)
	if err != nil {
		return nil, fmt.Errorf("nats publisher: server address or options cannot be used: %w", secret.RedactURL(err))
	}
	p, err := newPublisher(conn, cfg)
	if err != nil {
		conn.Close()
		return nil, err
	}
	p.own = true
	if conn.IsReconnecting() {
		select {
		case p.first = <-failures: // wait for the error handler, which runs in its own goroutine
		case <-time.After(time.Second):
		}
	}
	handler := conn.ErrorHandler() // the caller's handler, if options set one
	conn.SetErrorHandler(func(c *nats.Conn, s *nats.Subscription, err error) {
		p.noteDenial(err)
		handler(c, s, err)
	})
	return p, nil
}

// tellFailures returns an option that sends the error of each failed connection attempt to failures,
// unless that channel is full. The caller's own handler is still called.
func tellFailures(failures chan<- error) nats.Option {
	return func(o *nats.Options) error {
		handler := o.ReconnectErrCB
		o.ReconnectErrCB = func(c *nats.Conn, err error) {
			select {
			case failures <- err:
			default:
			}
			if handler != nil {
				handler(c, err)
			}
		}
		return nil
	}
}

// watchful returns the options that make a connection notice a silent server.
func watchful() []nats.Option {
	return []nats.Option{
		nats.PingInterval(5 * time.Second),
		nats.MaxPingsOutstanding(1),
		nats.FlusherTimeout(5 * time.Second),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}), // the default handler prints errors
	}
}

// checkServers trims a list of URLs, and refuses a malformed one. Given such a URL, the client would look up
// or print a part of its password.
func checkServers(servers string) (string, error) {
	servers = secret.Trim(servers)
	for s := range strings.SplitSeq(servers, ",") {
		s = strings.TrimSpace(s)
		if !strings.Contains(s, "://") {
			s = "nats://" + s
		}
		if _, err := url.Parse(s); err != nil || secret.TornAfterHost(s) {
			return "", errors.New("a server's address cannot be used: write it as nats://user:password@host:port, each part percent-encoded")
		}
	}
	return servers, nil
}

// New returns a publisher that uses the caller's connection. Close the connection after the
// publisher. The settings of [Connect] are recommended: no reconnect buffer, unlimited
// reconnects, and a ping every few seconds.
func New(conn *nats.Conn, cfg Config) (*Publisher, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	return newPublisher(conn, cfg)
}

// forgetAfter is how long the client tracks a message that gets no answer. It is much longer than a Publish call.
const forgetAfter = 2 * time.Minute

func newPublisher(conn *nats.Conn, cfg Config) (*Publisher, error) {
	js, err := newJetStream(conn, cfg.Domain,
		jetstream.WithPublishAsyncMaxPending(1<<30), // in effect no limit: Config.Window bounds this
		jetstream.WithPublishAsyncTimeout(forgetAfter))
	if err != nil {
		return nil, fmt.Errorf("nats publisher: %w", err)
	}
	return &Publisher{
		cfg: cfg, conn: conn, js: js, missing: missing.Topics{Grace: cfg.MissingGrace},
		window: make(chan struct{}, cfg.Window), closed: make(chan struct{}),
	}, nil
}

func newJetStream(conn *nats.Conn, domain string, options ...jetstream.JetStreamOpt) (jetstream.JetStream, error) {
	if domain != "" {
		return jetstream.NewWithDomain(conn, domain, options...)
	}
	return jetstream.New(conn, options...)
}

// Close closes the publisher, and its connection if [Connect] opened it. Calls in progress fail
// their unacknowledged messages.
func (p *Publisher) Close() error {
	p.once.Do(func() {
		close(p.closed)
		p.js.CleanupPublisher()
		if p.own {
			go p.conn.Close() // Close blocks on a stuck write
		}
	})
	return nil
}

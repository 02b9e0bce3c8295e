// Package sqs publishes to queues of Amazon SQS, and receives from them. A message is accepted when SQS
// lists it as successful in its answer to SendMessageBatch.
//
// # What a consumer gets
//
// The body is the CloudEvent in JSON form. A payload that would not arrive byte for byte as data, such as JSON with line
// breaks, is in data_base64. The trace context and Config.PlainHeaders are also message attributes. [Decode] restores the message.
// For consumers that expect only the payload, set Config.PlainBody.
//
// AWS takes only text: UTF-8 without U+FFFE, U+FFFF, or a character below the space other than tab, CR and LF. A
// header becomes no attribute if its value is empty or not text, or if its name has anything but letters, digits, "_",
// "-" and single dots. The trace context, ce_type and content-type are left out if there would be over ten attributes.
//
// A message fails permanently if the event and its attributes exceed 1 MiB or the queue's MaximumMessageSize, or if
// AWS or a proxy refuses the size of its request (HTTP 413).
//
// # Order
//
// Only a FIFO queue keeps order, and only among its own messages. The group id is the key. A key that is empty, has
// more than 128 characters, or has a space or anything but printable ASCII, becomes "sha256-" and its hash.
// A message without a key is its own group. The queue drops a repeat for five minutes, but not a replay.
//
// The publisher is not a [relay.Orderer], because SQS may refuse an entry and store the later ones of its group.
// A request has up to ten messages of one topic and one lane, all with different keys. So each message of a key takes one round trip.
//
// # Receiving
//
// The instances of a [Source] compete for one queue, and no other program may read it. While an instance holds a
// message, SQS hides the later ones of its group. The source extends that time until the message is stored.
// So a failing database does not move messages to a dead-letter queue: only crashes, stops and lost connections raise
// a message's receive count. While the database fails or the backlog is full, each reader holds at most one batch,
// for up to 12 hours. An idle instance makes 24 requests a minute.
//
// A plain message's attributes are its headers, and its FIFO group is its key. Its topic is the queue's
// name without ".fifo", and its id comes from SQS's MessageId.
//
// # The SDK's configuration
//
// The constructors take the region, the credentials and any BaseEndpoint from an [aws.Config], and turn off its retries.
// They do not connect. docs/deliver/brokers/sqs.md lists the rights.
package sqs

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/amazon"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/missing"
	"github.com/outbox-suite/outbox/relay"
)

// Config configures a publisher.
type Config struct {
	// Account is the id of the AWS account that owns the queues. It is required.
	Account string
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Queue maps a topic to a queue; see [Config.QueueName]. An empty result fails the message
	// permanently, and so does a name of more than 80 characters. Default: the topic itself.
	Queue func(topic string) string
	// Standard chooses standard queues, which do not keep order. Default: FIFO queues.
	Standard bool
	// MissingGrace is how long a queue may be missing. A negative value refuses its messages at once. Default: no limit.
	MissingGrace time.Duration
	// PlainHeaders names the message headers that also become message attributes; "*" means all. A message with more
	// than ten of them fails permanently, or with more than nine if it has a plain body. A header that AWS would
	// refuse is left out; see the package comment. Default: only the trace context.
	PlainHeaders []string
	// PlainBody names the topics whose body is only the payload, by the message's topic or the queue's name; "*" means
	// all. The attributes ce_id, ce_type and content-type go with it. A payload that is empty or not text fails
	// permanently. Default: every body is a CloudEvent.
	PlainBody []string
	// Logger gets a warning if two names lead to one queue. Default: [slog.Default].
	Logger *slog.Logger
}

// QueueName returns the name of a topic's queue. That is the result of Queue, with a hyphen for each character that SQS
// forbids, and with ".fifo" at its end unless Standard is set. A name that ends in ".fifo" keeps that in any case.
func (c Config) QueueName(topic string) string { return amazon.Destination(topic, c.Queue, c.Standard) }

// Publisher publishes to SQS queues. It is safe for concurrent use.
type Publisher struct {
	client *client
	shared *amazon.Publisher
}

// New returns a publisher.
func New(config aws.Config, cfg Config) (*Publisher, error) {
	source, err := event.Source(cfg.Source)
	if err != nil {
		return nil, fmt.Errorf("sqs publisher: %w", err)
	}
	c, err := newClient(config, cfg.Account)
	if err != nil {
		return nil, fmt.Errorf("sqs publisher: %w", err)
	}
	return &Publisher{c, &amazon.Publisher{
		Name: "sqs publisher", Noun: "queue", Right: "sqs:SendMessage", MaxName: maxName, RequestBytes: amazon.MaxBytes, Send: c.send,
		Source: source, PlainHeaders: cfg.PlainHeaders, PlainBody: cfg.PlainBody, Map: cfg.Queue, Standard: cfg.Standard, Logger: cfg.Logger,
		Missing: missing.Topics{Grace: cmp.Or(cfg.MissingGrace, missing.Forever)}, Credentials: config.Credentials, Disconnect: c.disconnect, Closed: make(chan struct{}),
	}}, nil
}

// Publish sends the messages in concurrent requests of up to ten. Unanswered messages fail, but may still arrive.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	return p.shared.Publish(ctx, messages)
}

func (c *client) send(ctx context.Context, queue string, entries []*amazon.Entry) (map[string]*amazon.Failure, error) {
	request := &sqs.SendMessageBatchInput{QueueUrl: c.url(queue), Entries: make([]types.SendMessageBatchRequestEntry, len(entries))}
	for i, e := range entries {
		request.Entries[i] = types.SendMessageBatchRequestEntry{Id: &e.ID, MessageBody: &e.Body, MessageGroupId: e.Group, MessageDeduplicationId: e.Duplicate}
		if len(e.Attributes) > 0 {
			request.Entries[i].MessageAttributes = make(map[string]types.MessageAttributeValue)
		}
		for _, a := range e.Attributes {
			request.Entries[i].MessageAttributes[a.Name] = types.MessageAttributeValue{DataType: new(amazon.AttributeType), StringValue: &a.Value}
		}
	}
	answer, err := c.api.SendMessageBatch(ctx, request)
	if err != nil {
		return nil, err
	}
	outcomes := make(map[string]*amazon.Failure, len(entries))
	for _, e := range answer.Successful {
		outcomes[aws.ToString(e.Id)] = nil
	}
	for _, e := range answer.Failed {
		outcomes[aws.ToString(e.Id)] = amazon.Refusal(e.Code, e.Message, e.SenderFault)
	}
	return outcomes, nil
}

// Probe tries the login, and warns if order is not kept. If all topics go to one queue, it also warns of that queue's
// settings. To find out, it calls Config.Queue with made-up topics. Otherwise it tries the login with the topic "outbox-probe".
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	return p.shared.Probe(ctx, "Amazon SQS at "+p.client.base, inspectRight, func(ctx context.Context, queue string) ([]string, error) {
		s, err := p.client.inspect(ctx, queue)
		return s.risks(queue), err
	})
}

// Close closes the publisher and its connections. Calls in progress fail their unanswered messages.
func (p *Publisher) Close() error { return p.shared.Close() }

// Decode restores a message from its body, as [cloudevents.Parse] does. It also reads what package sns
// has published, if the subscription has raw message delivery.
func Decode(body string) (relay.Message, error) {
	m, err := cloudevents.Parse([]byte(body))
	if err != nil {
		return m, fmt.Errorf("sqs: %w", err)
	}
	return m, nil
}

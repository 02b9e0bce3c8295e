// Package sns publishes to topics of Amazon SNS. A message is accepted when SNS lists it as
// successful in its answer to PublishBatch. Consumers read a subscribed queue with package sqs.
//
// Messages, names and order are as in package sqs, except that a name may have 256 characters. Only a FIFO topic with
// FIFO queues keeps order. The limit of ten attributes holds here too, because SNS would not deliver more of them raw.
//
// # What SNS does not promise
//
// SNS keeps nothing for later subscribers. The publisher therefore treats a topic without a confirmed subscription as
// missing. It looks every 30 seconds, and warns if it may not. It cannot see that SNS drops a
// message because of a filter policy, a deleted queue, or a queue whose policy refuses SNS.
//
// # The SDK's configuration
//
// [New] takes the region, the credentials and any BaseEndpoint from an [aws.Config], and turns off its retries.
// It does not connect. docs/deliver/brokers/sns.md lists the rights.
package sns

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sns/types"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/amazon"
	"github.com/outbox-suite/outbox/publish/internal/audience"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/missing"
	"github.com/outbox-suite/outbox/relay"
)

// Config configures a publisher.
type Config struct {
	// Account is the id of the AWS account that owns the SNS topics. It is required.
	Account string
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Topic maps a topic to an SNS topic; see [Config.TopicName]. An empty result fails the message
	// permanently. Default: the topic itself.
	Topic func(topic string) string
	// Standard chooses standard topics, which do not keep order. Default: FIFO topics.
	Standard bool
	// MissingGrace is how long an SNS topic may be missing, or lack a subscription. A negative value refuses
	// its messages at once. Default: no limit.
	MissingGrace time.Duration
	// PlainHeaders names the message headers that also become message attributes, as for filter policies; "*" means all.
	// A message with more than ten of them fails permanently.
	PlainHeaders []string
	// PlainBody names the topics whose body is only the payload, by the message's topic or the SNS topic's name; "*" means all.
	// The attributes ce_id, ce_type and content-type go with it. A payload that is empty or not text fails permanently.
	// Default: every body is a CloudEvent.
	PlainBody []string
	// Logger gets a warning if two names lead to one SNS topic, or if subscriptions cannot be listed. Default: [slog.Default].
	Logger *slog.Logger
}

// TopicName returns the name of a topic's SNS topic. That is the result of Topic, with a hyphen for each character that SNS
// forbids, and with ".fifo" at its end unless Standard is set. A name that ends in ".fifo" keeps that in any case.
func (c Config) TopicName(topic string) string { return amazon.Destination(topic, c.Topic, c.Standard) }

// Publisher publishes to SNS topics. It is safe for concurrent use.
type Publisher struct {
	api      *sns.Client
	base     string // a topic's ARN without its name
	shared   *amazon.Publisher
	audience audience.Topics
}

const (
	maxName      = 256
	defaultBytes = 256 << 10 // a topic's MaximumMessageSize, which also limits a request
)

// New returns a publisher.
func New(config aws.Config, cfg Config) (*Publisher, error) {
	source, err := event.Source(cfg.Source)
	if err := cmp.Or(err, amazon.Check(&config, cfg.Account)); err != nil {
		return nil, fmt.Errorf("sns publisher: %w", err)
	}
	config, disconnect := amazon.Tune(config)
	p := &Publisher{api: sns.NewFromConfig(config), base: fmt.Sprintf("arn:%s:sns:%s:%s", partition(config.Region), config.Region, cfg.Account)}
	p.audience = audience.Topics{Look: p.look, Warn: p.warnBlind, Trust: trustFor}
	p.shared = &amazon.Publisher{
		Name: "sns publisher", Noun: "SNS topic", Right: "sns:Publish", MaxName: maxName, RequestBytes: defaultBytes, Ready: p.audience.Check, Send: p.send,
		Source: source, PlainHeaders: cfg.PlainHeaders, PlainBody: cfg.PlainBody, Map: cfg.Topic, Standard: cfg.Standard, Logger: cfg.Logger,
		Missing: missing.Topics{Grace: cmp.Or(cfg.MissingGrace, missing.Forever)}, Credentials: config.Credentials, Disconnect: disconnect, Closed: make(chan struct{}),
	}
	return p, nil
}

// partition returns the part of AWS that has a region. The SDK does not export its own table.
func partition(region string) string {
	for prefix, name := range map[string]string{
		"cn-": "aws-cn", "us-gov-": "aws-us-gov", "eusc-": "aws-eusc",
		"us-iso-": "aws-iso", "us-isob-": "aws-iso-b", "eu-isoe-": "aws-iso-e", "us-isof-": "aws-iso-f",
	} {
		if strings.HasPrefix(region, prefix) {
			return name
		}
	}
	return "aws"
}

func (p *Publisher) arn(topic string) *string { return new(p.base + ":" + topic) }

// Publish sends the messages in concurrent requests of up to ten. Unanswered messages fail, but may still arrive.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	return p.shared.Publish(ctx, messages)
}

func (p *Publisher) send(ctx context.Context, topic string, entries []*amazon.Entry) (map[string]*amazon.Failure, error) {
	batch := make([]types.PublishBatchRequestEntry, len(entries))
	for i, e := range entries {
		batch[i] = types.PublishBatchRequestEntry{Id: &e.ID, Message: &e.Body, MessageGroupId: e.Group, MessageDeduplicationId: e.Duplicate}
		if len(e.Attributes) > 0 {
			batch[i].MessageAttributes = make(map[string]types.MessageAttributeValue)
		}
		for _, a := range e.Attributes {
			batch[i].MessageAttributes[a.Name] = types.MessageAttributeValue{DataType: new(amazon.AttributeType), StringValue: &a.Value}
		}
	}
	answer, err := p.api.PublishBatch(ctx, &sns.PublishBatchInput{TopicArn: p.arn(topic), PublishBatchRequestEntries: batch})
	if err != nil {
		if amazon.Classify(err).Class == amazon.Missing {
			p.audience.Forget(topic)
		}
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

// Probe tries the login, and warns if order is not kept. If all topics go to one SNS topic, it also warns of that topic's
// subscriptions. To find out, it calls Config.Topic with made-up topics.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	return p.shared.Probe(ctx, "Amazon SNS at "+p.base, listRight, p.inspect)
}

// Close closes the publisher and its connections. Calls in progress fail their unanswered messages.
func (p *Publisher) Close() error { return p.shared.Close() }

// Decode restores a message from a raw delivery, or from the member Message of SNS's envelope, as [cloudevents.Parse] does.
func Decode(message string) (relay.Message, error) {
	m, err := cloudevents.Parse([]byte(message))
	if err != nil {
		return m, fmt.Errorf("sns: %w", err)
	}
	return m, nil
}

package sqs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/amazon"
	"github.com/outbox-suite/outbox/publish/internal/pull"
	"github.com/outbox-suite/outbox/receive"
)

// SourceConfig configures a [Source].
type SourceConfig struct {
	// Account is the id of the AWS account that owns the queue. It is required.
	Account string
	// Queue is the queue's exact name, such as "billing.fifo". It is required.
	Queue string
	// Unwrap lists the ARNs of SNS topics whose subscriptions lack raw message delivery. The [Source] takes their
	// messages out of SNS's envelope, and does not check its signature. For any other topic it warns, and the whole
	// envelope is the message. Default: none.
	Unwrap []string
	// Visibility is how long SQS hides a message after the last sign of life from the instance that has it. A crash holds up
	// that message's key for so long. It replaces the queue's setting, and is in whole seconds. Default: 30s.
	Visibility time.Duration
	// Readers is how many batches of up to ten messages an instance works on at once. Default: 4.
	Readers int
	// Logger gets warnings about the queue's settings. Default: [slog.Default].
	Logger *slog.Logger
}

const maxVisibility = 12 * time.Hour

func (c *SourceConfig) check() error {
	switch {
	case c.Queue == "" || len(c.Queue) > maxName || amazon.Name(c.Queue, true) != c.Queue:
		return errors.New("SourceConfig.Queue is missing or invalid: give up to 80 letters, digits, hyphens and underscores, with any .fifo")
	case c.Visibility < time.Second || c.Visibility > maxVisibility || c.Visibility%time.Second != 0:
		return fmt.Errorf("SourceConfig.Visibility must be whole seconds, from 1s to 12h, got %v", c.Visibility)
	case c.Readers < 1 || c.Readers > 100:
		return fmt.Errorf("SourceConfig.Readers must be from 1 to 100, got %d", c.Readers)
	}
	for _, topic := range c.Unwrap {
		if a, err := arn.Parse(topic); err != nil || a.Service != "sns" || a.Resource == "" || amazon.Name(a.Resource, true) != a.Resource {
			return errors.New("SourceConfig.Unwrap has an invalid topic: give its ARN, as in arn:aws:sns:eu-west-1:123456789012:orders.fifo")
		}
	}
	return nil
}

// Source receives from an SQS queue. It is a [receive.Source].
//
// A plain message that it unwraps gets SNS's topic and id; see SourceConfig.Unwrap. An envelope that it does not
// unwrap becomes a dead letter, unless receive.Config.Plain is set, and decoding it again does not unwrap it. List the topic,
// discard those dead letters, and catch up with the producer.
type Source struct {
	appliesSettings
	cfg       SourceConfig
	client    *client
	unordered bool
}

// appliesSettings keeps the embedded field private.
type appliesSettings = passthrough.Applies

var _ passthrough.Source = Source{}.appliesSettings

var _ receive.Unordered = (*Source)(nil)

// NewSource returns a source. It refuses to read a standard queue; see [Source.AllowUnordered].
func NewSource(config aws.Config, cfg SourceConfig) (*Source, error) {
	cfg.Visibility = cmp.Or(cfg.Visibility, 30*time.Second)
	cfg.Readers = cmp.Or(cfg.Readers, 4)
	cfg.Unwrap = slices.Clone(cfg.Unwrap)
	c, err := newClient(config, cfg.Account)
	if err := cmp.Or(err, cfg.check()); err != nil {
		return nil, fmt.Errorf("sqs source: %w", err)
	}
	return &Source{cfg: cfg, client: c}, nil
}

// String names the queue.
func (s *Source) String() string {
	_, where, _ := strings.Cut(s.client.base, "://")
	return "SQS queue " + s.cfg.Queue + " at " + where
}

// AllowUnordered implements [receive.Unordered].
func (s *Source) AllowUnordered() receive.Source {
	return s.with(passthrough.Settings{Unordered: true})
}

// with returns a copy of s with the settings.
func (s *Source) with(settings passthrough.Settings) *Source {
	changed := *s
	changed.unordered = s.unordered || settings.Unordered
	return &changed
}

// Receive implements [receive.Source].
func (s *Source) Receive(ctx context.Context, sink receive.Sink) error {
	passthrough.CheckSink(ctx, sink)
	s = s.with(passthrough.SettingsOf(ctx))
	if !s.unordered && !amazon.IsFIFO(s.cfg.Queue) {
		return fmt.Errorf("sqs source: queue %s is a standard queue by its name, and does not keep order: name a queue that ends in .fifo, give the consumer revisions, "+
			"or add unordered=true to the URL (AllowUnordered) if order does not matter", s.cfg.Queue)
	}
	defer s.client.disconnect()
	q := &queue{SourceConfig: s.cfg, client: s.client, memory: receive.MemoryOf(sink), log: cmp.Or(s.cfg.Logger, slog.Default())}
	return pull.Run(ctx, sink, q, s.cfg.Readers, s.cfg.Visibility, q.log)
}

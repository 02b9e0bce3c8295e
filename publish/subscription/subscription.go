// Package subscription lets any number of consumers read a producer's outbox, on any engine and without a broker.
//
// The producer's owner calls [outbox.Outbox.EnableSubscribers] once. Its relay publishes to a broker as before, or else
// to [NewPublisher]. Each consumer gets a [Source], which reads the messages that the relay has published.
//
// A source keeps a position for each topic in the consumer's database, in the transaction that stores the messages. It also reports
// its progress to the producer, whose purge waits for it. Of a consumer's instances, one reads and the others stand by.
// Its user needs the subscriber's role of `outbox schema --grants`. See docs/consume/subscriptions.md.
package subscription

// Where to change what:
//
//	follow.go    the loop that reads and stores, and the standby
//	resume.go    where it begins, and the losses that it finds there
//	others.go    other sources of the consumer that have its positions or its topics
//	position.go  how a position is stored
//	report.go    what the producer and the sink learn of the progress
//
// Package donelog has the reader, and says why it misses nothing.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// SourceConfig configures a [Source].
type SourceConfig struct {
	// Topics are the topics to read, exactly as the producer enqueues them: at least one, at most 256, and no pattern. A topic that is added
	// later begins at the consumer's start, or at the oldest message.
	Topics []string
	// Name is the subscriber's name at the producer. No other database, and no other source of this consumer, may use it
	// there. Under a new name, the source begins anew. Default: the consumer's name.
	Name string
	// Source is the messages' CloudEvents source, which a handler sees as the header "origin". Default: [cloudevents.DefaultSource].
	Source string
}

const maxTopics, longestTopic = 256, 255

// pattern matches the wildcards of Kafka, NATS, RabbitMQ and MQTT. A name such as "c#" has none.
var pattern = regexp.MustCompile(`\*|^\^|(^|[./])[>#+]($|[./])`)

func (c *SourceConfig) check() error {
	errs := []error{cloudevents.CheckSource(c.Source)}
	isText := func(s string) bool { return utf8.ValidString(s) && !strings.ContainsRune(s, 0) }
	switch {
	case len(c.Topics) == 0:
		errs = append(errs, errors.New("SourceConfig.Topics must name each topic to read"))
	case len(c.Topics) > maxTopics:
		errs = append(errs, fmt.Errorf("SourceConfig.Topics has %d topics, the limit is %d", len(c.Topics), maxTopics))
	case slices.ContainsFunc(c.Topics, func(t string) bool { return t == "" || !isText(t) }):
		errs = append(errs, fmt.Errorf("SourceConfig.Topics must be text that is not empty, got %q", c.Topics))
	}
	for _, topic := range c.Topics {
		switch {
		case len(topic) > longestTopic:
			errs = append(errs, fmt.Errorf("SourceConfig.Topics has a name of %d bytes, but no message's topic has more than %d", len(topic), longestTopic))
		case pattern.MatchString(topic):
			errs = append(errs, fmt.Errorf("SourceConfig.Topics has the pattern %q, but a subscription takes none: name each topic exactly as the producer enqueues it", topic))
		}
	}
	if len(c.Name) > inbox.MaxConsumer || !isText(c.Name) {
		errs = append(errs, fmt.Errorf("SourceConfig.Name must be text of at most %d bytes", inbox.MaxConsumer))
	}
	return errors.Join(errs...)
}

// Source is a [receive.Source] that reads a producer's outbox.
type Source struct {
	passthrough.Applies
	producer *outbox.Outbox
	cfg      SourceConfig
	start    time.Time
}

var (
	_ receive.Source  = (*Source)(nil)
	_ receive.Starter = (*Source)(nil)
)

// NewSource returns a source that reads the producer's outbox. That needs only the right schema and prefix. NewSource
// checks cfg and does no I/O. A source uses up to two connections of the producer's pool, and does not close it.
func NewSource(producer *outbox.Outbox, cfg SourceConfig) (*Source, error) {
	if producer == nil {
		return nil, fmt.Errorf("new subscription: %w: the producer's outbox is required", outbox.ErrInvalid)
	}
	cfg.Topics = slices.Compact(slices.Sorted(slices.Values(cfg.Topics)))
	cfg.Source = cmp.Or(cfg.Source, cloudevents.DefaultSource)
	if err := cfg.check(); err != nil {
		return nil, fmt.Errorf("new subscription: %w: %w", outbox.ErrInvalid, err)
	}
	return &Source{producer: producer, cfg: cfg}, nil
}

// StartingAt implements [receive.Starter]. A time in the future counts as now.
func (s *Source) StartingAt(t time.Time) receive.Source {
	changed := *s
	changed.start = t
	return &changed
}

// String names the topics. It leaves out the database, which changes in a move.
func (s *Source) String() string { return position.SubscriptionTo + strings.Join(s.cfg.Topics, ", ") }

// NewPublisher returns the publisher for a relay without a broker. It accepts each message, which the relay then keeps for the
// subscribers. The relay refuses to run until those are enabled.
func NewPublisher() relay.Publisher { return publisher{} }

type publisher struct{}

// Publish accepts all messages.
func (publisher) Publish(context.Context, []relay.Message) []error { return nil }

// KeepsOrder implements [relay.Orderer].
func (publisher) KeepsOrder() bool { return true }

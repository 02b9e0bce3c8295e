package amazon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/missing"
	"github.com/outbox-suite/outbox/publish/internal/seldom"
	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// parallel lets a relay's default call of 500 messages take one round trip.
const parallel = 50

// abandonAfter is how long a request may outlast its context. That lets the SDK say what it was waiting for, such as a login.
const abandonAfter = 200 * time.Millisecond

// A Publisher is the part of a publisher that SQS and SNS share. A destination is a queue or an SNS topic.
type Publisher struct {
	// Name begins each error, and Noun is the word for a destination.
	Name, Noun string
	// Right is the IAM action that Send needs.
	Right string
	// MaxName limits the name of a destination, and RequestBytes a request with several messages.
	MaxName, RequestBytes int
	// Ready returns an error if nothing may be sent to a destination. It may be nil.
	Ready func(ctx context.Context, destination string) error
	// Send makes one request. It returns the outcome of each entry that the answer names, by ID.
	Send func(ctx context.Context, destination string, entries []*Entry) (map[string]*Failure, error)

	Source       string
	PlainHeaders []string
	PlainBody    []string
	// Map may be nil. Its result and Standard are the arguments of [Name].
	Map      func(topic string) string
	Standard bool
	Missing  missing.Topics
	Logger   *slog.Logger

	Credentials aws.CredentialsProvider
	Disconnect  func()
	Closed      chan struct{}

	once     sync.Once
	renewals seldom.Limit
	wanted   sync.Map // by destination: the first name that has led to it
	warned   sync.Map // by name
}

// Destination returns the name of a topic's destination.
func Destination(topic string, mapping func(string) string, standard bool) string {
	return Name(mapped(topic, mapping), standard)
}

func mapped(topic string, mapping func(string) string) string {
	if mapping == nil {
		return topic
	}
	return mapping(topic)
}

// Publish implements [relay.Publisher].
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	call := waves.NewCall(p.Name, p.Closed, messages)
	entries, destinations := make([]Entry, len(messages)), make([]string, len(messages))
	for i := range messages {
		if ctx.Err() != nil {
			break // encoding takes long, and nothing will be sent
		}
		m := &messages[i]
		var err error
		destinations[i], err = p.destination(ctx, m.Prefix+m.Topic)
		if err == nil {
			entries[i], err = p.encode(m, destinations[i])
		}
		entries[i].ID = strconv.Itoa(i)
		if err != nil {
			call.Settle(i, relay.Permanent(fmt.Errorf("%s: topic %q: %w", p.Name, m.Topic, err)))
		}
	}
	return call.RunRequests(ctx, waves.Requests{
		Messages: MaxBatch, Bytes: p.RequestBytes, Parallel: parallel,
		// A request has one topic, so that its error can name it.
		Describe: func(i int) (string, int) { return destinations[i] + " " + messages[i].Topic, entries[i].bytes },
		Send: func(ctx context.Context, request []int) error {
			topic, destination := messages[request[0]].Topic, destinations[request[0]]
			if p.Ready != nil {
				if err := p.Ready(ctx, destination); err != nil {
					return p.judge(ctx, topic, destination, Classify(err))
				}
			}
			request = call.Admit(ctx, request)
			if len(request) == 0 {
				return nil
			}
			batch := make([]*Entry, len(request))
			for n, i := range request {
				batch[n] = &entries[i]
			}
			outcomes, err := p.sendOrAbandon(ctx, destination, batch)
			if err != nil {
				return p.judge(ctx, topic, destination, Classify(err))
			}
			p.Missing.Found(destination)
			for _, i := range request {
				if failure, named := outcomes[entries[i].ID]; named {
					call.Settle(i, p.judge(ctx, topic, destination, failure))
				}
			}
			return nil
		},
	})
}

// sendOrAbandon calls Send, and returns soon after ctx ends. The SDK ignores ctx while it encodes
// and signs a request, which can take seconds for a large call on a busy machine.
func (p *Publisher) sendOrAbandon(ctx context.Context, destination string, entries []*Entry) (map[string]*Failure, error) {
	var outcomes map[string]*Failure
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		outcomes, err = p.Send(ctx, destination, entries)
	}()
	select {
	case <-done:
		return outcomes, err
	case <-ctx.Done():
	}
	select {
	case <-done:
		return outcomes, err
	case <-time.After(abandonAfter):
		return nil, ctx.Err()
	}
}

// destination returns a topic's destination. It warns if two names differ only in characters that AWS forbids.
// Refusing one would depend on which came first, and each event names its own topic.
func (p *Publisher) destination(ctx context.Context, topic string) (string, error) {
	wanted := mapped(topic, p.Map)
	name := Name(wanted, p.Standard)
	if name == "" || len(name) > p.MaxName {
		return "", fmt.Errorf("the name of its %s has %d characters, and AWS allows 1 to %d: choose another topic, or map it", p.Noun, len(name), p.MaxName)
	}
	first, known := p.wanted.Load(name)
	if !known {
		first, _ = p.wanted.LoadOrStore(name, wanted)
	}
	if first != wanted {
		if _, again := p.warned.LoadOrStore(wanted, true); !again {
			p.Log().WarnContext(ctx, "two names lead to one "+p.Noun+": rename one, unless they should share it", "first", first, "second", wanted, "name", name)
		}
	}
	return name, nil
}

// judge returns a message's result. A nil failure means accepted.
func (p *Publisher) judge(ctx context.Context, topic, destination string, f *Failure) error {
	if f == nil {
		return nil
	}
	wrap := func(err error) error {
		return fmt.Errorf("%s: topic %q: %s %s: %w", p.Name, topic, p.Noun, destination, err)
	}
	if f.Code == "" && f.Class == Outage {
		p.Disconnect() // the other connections may be dead too
		if ctx.Err() != nil {
			return wrap(fmt.Errorf("no answer: %w", context.Cause(ctx)))
		}
	}
	err := wrap(f.Explain(p.Right, p.Credentials))
	switch f.Class {
	case Outage:
		p.renewals.Do(p.Disconnect) // a new connection may lead to another server
		return relay.Unavailable(err)
	case NoLogin, BadLogin:
		return relay.Unavailable(err)
	case Throttled:
		return passthrough.OverQuota(relay.Backpressure(err))
	case Denied, Encryption, Mismatch:
		return relay.Backpressure(err)
	case Missing, Unheard:
		return p.Missing.Missing(destination, err)
	case TooLarge, Oversized, Invalid:
		return relay.Permanent(err)
	default:
		return err
	}
}

// Probe implements [relay.Prober]. Inspect returns the warnings about a destination, and needs the IAM action right.
// Unless all topics share one destination, a made-up one serves to try the connection and the login.
func (p *Publisher) Probe(ctx context.Context, summary, right string, inspect func(context.Context, string) ([]string, error)) (relay.Broker, error) {
	name := Destination("outbox-probe", p.Map, p.Standard)
	only := name != "" && name == Destination("outbox-other", p.Map, p.Standard)
	if name == "" {
		name = Name("outbox-probe", p.Standard)
	}
	warnings, err := inspect(ctx, name)
	if err != nil {
		f := Classify(err)
		err = f.Explain(right, p.Credentials)
		if f.Class == Outage || f.Class == NoLogin || f.Class == BadLogin {
			return relay.Broker{}, fmt.Errorf("%s: %w", p.Name, err)
		}
		warnings = []string{fmt.Sprintf("%s %s: %v", p.Noun, name, err)}
	}
	if !only {
		warnings = nil
	}
	if !IsFIFO(name) {
		warnings = append(warnings, "a standard "+p.Noun+" does not keep a key's order: use a FIFO one, or give the messages revisions")
	}
	return relay.Broker{Summary: summary, Warnings: warnings}, nil
}

// Log returns the logger.
func (p *Publisher) Log() *slog.Logger { return cmp.Or(p.Logger, slog.Default()) }

// Close ends the calls in progress, and closes the connections.
func (p *Publisher) Close() error {
	p.once.Do(func() { close(p.Closed) })
	p.Disconnect()
	return nil
}

package pubsub

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/pull"
	"github.com/outbox-suite/outbox/receive"
)

// SourceConfig configures a [Source]. The zero value works.
type SourceConfig struct {
	// Subscription names the subscription that all instances share. It must exist. Default: the consumer's name.
	Subscription string
	// Logger gets warnings of settings that can lose messages. Default: [slog.Default].
	Logger *slog.Logger
}

// Source receives from a subscription. It is a [receive.Source].
//
// The topic of a message that names none is the subscription's name.
type Source struct {
	appliesSettings
	cfg       SourceConfig
	api       *api
	unordered bool
	warned    *sync.Map    // the warnings that were logged
	reorders  *atomic.Bool // the subscription was last seen not to keep order
}

// appliesSettings keeps the embedded field private.
type appliesSettings = passthrough.Applies

var _ passthrough.Source = Source{}.appliesSettings

var (
	_ receive.Source    = (*Source)(nil)
	_ receive.Unordered = (*Source)(nil)
)

const (
	readers = 4
	// shortestDeadline is the least that a subscription can have. The source extends deadlines often enough for that.
	shortestDeadline = 10 * time.Second
	requestTimeout   = 10 * time.Second
	// pullTimeout is longer than Pub/Sub lets a pull wait. A pull that is given up may still take messages, and spend a delivery.
	pullTimeout = 2 * time.Minute
	// emptyDelay follows a pull without messages, which need not have waited.
	emptyDelay = 100 * time.Millisecond
)

// NewSource returns a source for a subscription of a project. Any endpoint serves, even
// https://pubsub.googleapis.com. NewSource does not connect.
func NewSource(client *http.Client, endpoint, project string, cfg SourceConfig) (*Source, error) {
	a, err := newAPI(client, endpoint, project)
	if err != nil {
		return nil, fmt.Errorf("pubsub source: %w", err)
	}
	if cfg.Subscription != "" {
		if err := checkName(cfg.Subscription); err != nil {
			return nil, fmt.Errorf("pubsub source: SourceConfig.Subscription: %w", err)
		}
	}
	return &Source{cfg: cfg, api: a, warned: new(sync.Map), reorders: new(atomic.Bool)}, nil
}

// String names the project and any subscription. It leaves out the endpoint, since all lead to the same messages.
func (s *Source) String() string {
	if s.cfg.Subscription == "" {
		return "Pub/Sub project " + s.api.project
	}
	return "Pub/Sub subscription " + s.cfg.Subscription + " of project " + s.api.project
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
	q := &subscription{Source: s, sink: sink, name: cmp.Or(s.cfg.Subscription, sink.Consumer()), past: receive.MemoryOf(sink).Past()}
	if err := checkName(q.name); err != nil {
		return fmt.Errorf("pubsub source: the consumer's name %w: name the subscription", err)
	}
	q.extension.Store(blindExtension)
	defer s.api.disconnect()
	if err := pull.Run(ctx, sink, q, readers, shortestDeadline, cmp.Or(s.cfg.Logger, slog.Default())); err != nil {
		return fmt.Errorf("pubsub source: subscription %q: %w", q.name, err)
	}
	return nil
}

// A subscription is the [pull.Queue] of one call of Receive.
type subscription struct {
	*Source
	sink receive.Sink
	name string

	past      receive.Past // at the start, or when Check last read the settings; the pulls may have caught up since
	fedUntil  time.Time    // past.CaughtUp from before the topic was deleted
	checked   time.Time    // when Check last asked for the settings, once it has had an answer
	silent    atomic.Bool  // its last request has timed out
	extension atomic.Int64 // in seconds
	pulls     atomic.Int64 // those that have succeeded
}

// call sends a request about the subscription. Without a request, it reads the subscription's settings.
func (q *subscription) call(ctx context.Context, timeout time.Duration, verb string, request map[string]any, result any) (err error) {
	var body []byte
	if request != nil {
		body, err = json.Marshal(request)
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = q.api.call(ctx, "subscriptions/"+url.PathEscape(q.name)+verb, body, result)
	if isPassing(err) {
		return pull.Passing(err)
	}
	return err
}

// A message is what a pull returns.
type message struct {
	Data                   []byte
	Attributes             map[string]string
	MessageID, OrderingKey string
	PublishTime            time.Time
}

// delivery converts a message. A topic that is created anew may use an id again, so the delivery's id also
// holds the time. Inboxes store ids, so the form must never change.
func (m *message) delivery(subscription string) receive.Delivery {
	headers := sorted(m.Attributes)
	attributes, _ := eventAttributes(headers)
	return receive.Delivery{
		Attributes: attributes, Headers: headers, Body: m.Data, Topic: subscription, Key: m.OrderingKey,
		ID: fmt.Sprintf("%s/%d", m.MessageID, m.PublishTime.UnixMilli()),
	}
}

func (q *subscription) Pull(ctx context.Context, _ string) (deliveries []receive.Delivery, handles []string, _ error) {
	var result struct {
		ReceivedMessages []struct {
			AckID   string
			Message message
		}
	}
	err := q.call(ctx, pullTimeout, ":pull", map[string]any{"maxMessages": receive.Batch}, &result)
	switch {
	case err == nil:
		q.pulls.Add(1)
	case status(err) == notFound:
		return nil, nil, q.gone(ctx, q.pulls.Load() > 0)
	case status(err) == denied:
		return nil, nil, fmt.Errorf("%w: grant roles/pubsub.subscriber on it", err)
	case status(err) == timedOut, errors.Is(err, context.DeadlineExceeded) && !q.silent.Load(): // no message has come
	default:
		return nil, nil, fmt.Errorf("pull: %w", err)
	}
	for i := range result.ReceivedMessages {
		r := &result.ReceivedMessages[i]
		deliveries, handles = append(deliveries, r.Message.delivery(q.name)), append(handles, r.AckID)
	}
	if len(deliveries) == 0 {
		backoff.Sleep(ctx, emptyDelay)
	}
	return deliveries, handles, nil
}

// SentAt implements [pull.Uncounted]. It reads the time from the delivery's ID.
func (*subscription) SentAt(d receive.Delivery) time.Time {
	millis, _ := strconv.ParseInt(path.Base(d.ID), 10, 64)
	return time.UnixMilli(millis)
}

func (q *subscription) Extend(ctx context.Context, handles []string) error {
	return q.answer(ctx, "modifyAckDeadline", map[string]any{"ackIds": handles, "ackDeadlineSeconds": q.extension.Load()})
}

func (q *subscription) Ack(ctx context.Context, handles []string) error {
	return q.answer(ctx, "acknowledge", map[string]any{"ackIds": handles})
}

// answer sends a request about messages that were pulled. With exactly-once delivery, Pub/Sub
// calls a handle invalid once its deadline has passed. That message comes again.
func (q *subscription) answer(ctx context.Context, verb string, request map[string]any) error {
	if err := q.call(ctx, requestTimeout, ":"+verb, request, new(struct{})); err != nil && status(err) != invalid {
		return fmt.Errorf("%s: %w", verb, err)
	}
	return nil
}

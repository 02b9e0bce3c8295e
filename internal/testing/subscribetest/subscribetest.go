// Package subscribetest lets sourcetest take producers' outboxes for a broker.
package subscribetest

import (
	"context"
	"crypto/rand"
	"database/sql"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/backuptest"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// Target returns a target in which each topic has its own outbox. The function open returns the one of a new topic, without tables.
func Target(open func(topic string) (*outbox.Outbox, error)) sourcetest.Target {
	b := &broker{open: open}
	return sourcetest.Target{
		New: func(_ context.Context, topic string) (receive.Source, error) {
			return subscription.NewSource(b.producer(topic).box, subscription.SourceConfig{Topics: []string{topic}})
		},
		Topic:     b.topic,
		Publisher: func(context.Context) (relay.Publisher, error) { return b, nil },
		Send: func(ctx context.Context, topic string, headers map[string]string, body []byte) error {
			return b.producer(topic).send(ctx, plain(topic, "", headers, body))
		},
		SendKeyed: func(ctx context.Context, topic, key string, body []byte) error {
			return b.producer(topic).send(ctx, plain(topic, key, nil, body))
		},
		Trim: func(ctx context.Context, topic string) error { return b.producer(topic).trim(ctx) },
		Forget: func(ctx context.Context, topic string) error {
			operator, err := b.producer(topic).box.As("test", "")
			if err != nil {
				return err
			}
			return operator.RemoveSubscriber(ctx, topic)
		},
		Outbox: backuptest.Outbox, Backup: backuptest.Backup,
		Known: map[string]string{"Content/HeadersAreExact": "no outbox stores a header that is not UTF-8"},
		Watch: 200 * time.Millisecond,
	}
}

func plain(topic, key string, headers map[string]string, body []byte) outbox.Message {
	return outbox.Message{Topic: topic, Key: key, Type: "plain", ContentType: "application/octet-stream", Headers: headers, Payload: body}
}

type broker struct {
	open      func(name string) (*outbox.Outbox, error)
	producers sync.Map // by topic
}

func (b *broker) producer(topic string) *producer {
	p, _ := b.producers.Load(topic)
	return p.(*producer)
}

func (b *broker) topic(ctx context.Context) (string, error) {
	name := "t" + strings.ToLower(rand.Text()[:10])
	box, err := b.open(name)
	if err != nil {
		return "", err
	}
	if _, err := box.Migrate(ctx); err != nil {
		return "", err
	}
	if err := box.EnableSubscribers(ctx, time.Microsecond); err != nil { // so that a purge waits for nobody
		return "", err
	}
	r, err := relay.New(box, subscription.NewPublisher(), relay.Config{})
	b.producers.Store(name, &producer{box: box, relay: r})
	return name, err
}

// Publish implements [relay.Publisher] for messages of one topic.
func (b *broker) Publish(ctx context.Context, ms []relay.Message) []error {
	var messages []outbox.Message
	for i := range ms {
		messages = append(messages, ms[i].Message)
	}
	return slices.Repeat([]error{b.producer(ms[0].Topic).send(ctx, messages...)}, len(ms))
}

type producer struct {
	box   *outbox.Outbox
	relay *relay.Relay
}

// send enqueues messages, and returns once they are in the log.
func (p *producer) send(ctx context.Context, messages ...outbox.Message) error {
	err := p.box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := p.box.Enqueue(ctx, tx, messages...)
		return err
	})
	for err == nil && !p.relay.Empty(ctx) {
		p.relay.Wake()
		err = p.relay.Drain(ctx, nil)
	}
	return err
}

// trim purges all but the newest message.
func (p *producer) trim(ctx context.Context) error {
	n, err := p.box.Purgeable(ctx, 0)
	if err == nil && n > 1 {
		_, err = p.box.Purge(ctx, 0, n-1)
	}
	return err
}

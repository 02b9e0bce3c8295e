package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// millGroups are consumer groups on Watermill's default schema, which keeps an offset for each.
type millGroups struct {
	poll   time.Duration
	sameTx bool // the handler writes in the transaction of the offset, and needs no inbox
}

func (o millGroups) open(ctx context.Context, t *subscriberTrial) (*fanout, error) {
	producer, err := mill{offsets: true}.connect(ctx, t.db, tuning{t.batch, o.poll})
	if err != nil {
		return nil, err
	}
	if err := producer.create(ctx); err != nil {
		return nil, err
	}
	for _, g := range t.groups {
		if err := o.subscribe(ctx, t, g, producer.config); err != nil {
			return nil, err
		}
	}
	return &fanout{send: func(ctx context.Context, hold func(), events ...outbox.Message) error {
		messages := make([]*message.Message, len(events))
		for i, e := range events {
			messages[i] = message.NewMessageWithContext(ctx, watermill.NewUUID(), e.Payload)
			messages[i].Metadata = message.Metadata{"key": e.Key, "type": e.Type}
		}
		return trial.Retry(ctx, t.db.dialect, func() error { return producer.publish(ctx, hold, messages) })
	}}, nil
}

// subscribe sets g up as a consumer group.
func (o millGroups) subscribe(ctx context.Context, t *subscriberTrial, g *group, config wsql.SubscriberConfig) error {
	reader, err := t.db.fastPool(ctx, "")
	if err != nil {
		return err
	}
	handle, err := o.handler(ctx, g)
	if err != nil {
		return err
	}
	config.ConsumerGroup = g.name
	g.run = func(ctx context.Context) error {
		s, err := wsql.NewSubscriber(countingDB{reader, g.broker}, config, nil)
		if err != nil {
			return err
		}
		messages, err := s.Subscribe(ctx, millTopic)
		if err != nil {
			return err
		}
		for m := range messages {
			if err := handle(m); err != nil {
				return errors.Join(err, s.Close())
			}
			m.Ack()
		}
		return s.Close()
	}
	return nil
}

// handler returns what g does with a message. A message is done at the commit of its effect, or else of its offset.
func (o millGroups) handler(ctx context.Context, g *group) (func(*message.Message) error, error) {
	if g.effects != nil && !o.sameTx {
		pool, err := g.db.fastPool(ctx, "")
		return func(m *message.Message) error { //nolint:contextcheck // the message carries ctx
			return g.effects.applyOnce(m.Context(), pool, g.broker, m.UUID, m.Payload)
		}, err
	}
	return func(m *message.Message) error { //nolint:contextcheck // likewise
		tx, _ := wsql.TxFromContext(m.Context())
		counting, ok := tx.(*countingTx)
		if !ok {
			return errors.New("a message came without its transaction")
		}
		if o.sameTx {
			var e event
			if err := json.Unmarshal(m.Payload, &e); err != nil {
				return err
			}
			insert := strings.Replace(g.effects.insertEffect, "effects", g.db.schema+".effects", 1)
			if _, err := tx.ExecContext(m.Context(), insert, e.K, e.N); err != nil {
				return err
			}
		}
		g.broker.Publish(m.Payload)
		counting.published++
		return nil
	}, nil
}

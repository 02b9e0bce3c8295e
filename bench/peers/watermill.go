package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/ThreeDotsLabs/watermill"
	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

const millTopic = "events"

// mill is a subscriber of Watermill's SQL Pub/Sub. Its forwarder would only add work.
type mill struct {
	offsets bool // use the default schema, not the queue
	deletes bool // the queue deletes acknowledged messages
	indexed bool // the queue gets an index, so that a read skips acknowledged messages

	db             *database
	config         wsql.SubscriberConfig
	reader, writer wsql.Beginner
}

func (m mill) open(ctx context.Context, d *database, t tuning) (queue, error) {
	return m.connect(ctx, d, t)
}

// connect returns m with its settings and pools.
func (m mill) connect(ctx context.Context, d *database, t tuning) (_ mill, err error) {
	// Binary payloads spare the server from parsing JSON.
	bytea, blob := func(string) string { return "BYTEA" }, func(string) string { return "LONGBLOB" }
	m.db = d
	c := &m.config
	c.PollInterval = t.poll
	switch {
	case d.engine == postgresEngine && m.offsets:
		c.SchemaAdapter = wsql.DefaultPostgreSQLSchema{SubscribeBatchSize: t.batch, GeneratePayloadType: bytea}
		c.OffsetsAdapter = wsql.DefaultPostgreSQLOffsetsAdapter{}
	case d.engine == postgresEngine:
		c.SchemaAdapter = wsql.PostgreSQLQueueSchema{SubscribeBatchSize: t.batch, GeneratePayloadType: bytea}
		c.OffsetsAdapter = wsql.PostgreSQLQueueOffsetsAdapter{DeleteOnAck: m.deletes}
	case m.offsets:
		c.SchemaAdapter = wsql.DefaultMySQLSchema{SubscribeBatchSize: t.batch, GeneratePayloadType: blob}
		c.OffsetsAdapter = wsql.DefaultMySQLOffsetsAdapter{}
	default:
		c.SchemaAdapter = wsql.MySQLQueueSchema{SubscribeBatchSize: t.batch, GeneratePayloadType: blob}
		c.OffsetsAdapter = wsql.MySQLQueueOffsetsAdapter{DeleteOnAck: m.deletes}
	}
	if m.reader, err = d.fastPool(ctx, ""); err != nil {
		return m, err
	}
	// On MySQL, interpolated parameters save each read a round trip, but they break Watermill's inserts.
	m.writer, err = d.fastPool(ctx, "&interpolateParams=false")
	return m, err
}

func (m mill) Pool() trial.Pool { return trial.PoolOf(m.reader.BeginTx) }

func (m mill) create(ctx context.Context) error {
	s, err := wsql.NewSubscriber(m.writer, m.config, nil)
	if err != nil {
		return err
	}
	if err := s.SubscribeInitialize(millTopic); err != nil || !m.indexed {
		return err
	}
	index := "(acked, `offset`)"
	if m.db.engine == postgresEngine {
		index = `("offset") WHERE NOT acked`
	}
	_, err = m.db.own.ExecContext(ctx, "CREATE INDEX unacked ON watermill_"+millTopic+" "+index)
	return err
}

func (m mill) Send(ctx context.Context, events ...outbox.Message) error {
	messages := make([]*message.Message, len(events))
	for i, e := range events {
		messages[i] = message.NewMessageWithContext(ctx, watermill.NewUUID(), e.Payload)
	}
	return m.publish(ctx, func() {}, messages)
}

// publish commits messages in one transaction. It calls hold just before the commit.
func (m mill) publish(ctx context.Context, hold func(), messages []*message.Message) error {
	return trial.InTx(ctx, m.writer.BeginTx, sql.TxOptions{}, func(tx wsql.Tx) error {
		p, err := wsql.NewPublisher(tx, wsql.PublisherConfig{SchemaAdapter: m.config.SchemaAdapter}, nil)
		if err != nil {
			return err
		}
		if err := p.Publish(millTopic, messages...); err != nil {
			return err
		}
		hold()
		return nil
	})
}

func (m mill) Relay(ctx context.Context, b *trial.Broker, stop <-chan struct{}) error {
	s, err := wsql.NewSubscriber(countingDB{m.reader, b}, m.config, nil)
	if err != nil {
		return err
	}
	messages, err := s.Subscribe(ctx, millTopic)
	if err != nil {
		return err
	}
	closed := make(chan error, 1)
	go func() { <-stop; closed <- s.Close() }()
	for msg := range messages {
		tx, _ := wsql.TxFromContext(msg.Context())
		counting, ok := tx.(*countingTx)
		if !ok {
			return errors.New("a message came without its transaction")
		}
		b.Publish(msg.Payload)
		counting.published++
		msg.Ack()
	}
	return <-closed
}

// countingDB tells the broker how many messages each commit marks.
type countingDB struct {
	wsql.Beginner
	broker *trial.Broker
}

func (c countingDB) BeginTx(ctx context.Context, options *sql.TxOptions) (wsql.Tx, error) {
	tx, err := c.Beginner.BeginTx(ctx, options)
	return &countingTx{Tx: tx, broker: c.broker}, err
}

type countingTx struct {
	wsql.Tx
	broker    *trial.Broker
	published int
}

func (t *countingTx) Commit() error {
	err := t.Tx.Commit()
	if err == nil {
		t.broker.Mark(t.published)
	}
	return err
}

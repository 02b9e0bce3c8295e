package main

import (
	"context"
	"database/sql"
	"time"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

// ours is this project's outbox, with default settings except for the batch.
type ours struct {
	retention time.Duration
	apart     bool // the producer cannot wake the relay, as if it ran in another process
	notify    bool
	workers   int
	lanes     int

	batch          int
	reader, writer *outbox.Outbox
}

func (o ours) open(_ context.Context, d *database, t tuning) (queue, error) {
	db, err := d.pool("")
	if err != nil {
		return nil, err
	}
	if o.reader, err = outbox.New(db, d.dialect, outbox.Config{Lanes: o.lanes}); err != nil {
		return nil, err
	}
	o.batch, o.writer = t.batch, o.reader
	if o.apart {
		o.writer, err = outbox.New(db, d.dialect, outbox.Config{Lanes: o.lanes, Notify: o.notify})
	}
	return o, err
}

func (o ours) pool() wsql.Beginner { return wsql.BeginnerFromStdSQL(o.reader.DB()) }

func (o ours) create(ctx context.Context) error {
	_, err := o.writer.Migrate(ctx)
	return err
}

func (o ours) send(ctx context.Context, events ...event) error {
	messages := make([]outbox.Message, len(events))
	for i, e := range events {
		messages[i] = outbox.Message{Topic: "t", Key: e.key(), Type: "x", Payload: e.payload()}
	}
	return o.writer.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.writer.Enqueue(ctx, tx, messages...)
		return err
	})
}

func (o ours) relay(ctx context.Context, b *broker, stop <-chan struct{}) error {
	r, err := relay.New(o.reader, publisher{b}, relay.Config{
		Batch: o.batch, Workers: o.workers, Retention: o.retention, Listen: o.notify,
		Observer: relay.ObserverFunc(func(e relay.Event) {
			if settled, ok := e.(relay.Settled); ok {
				b.marked.Add(int64(settled.Published))
			}
		}),
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() { <-stop; cancel() }()
	if err := r.Run(ctx); ctx.Err() == nil {
		return err
	}
	return nil // another relay may finish while this one is starting
}

// publisher keeps order, like a broker's client with a pipeline.
type publisher struct{ *broker }

func (publisher) KeepsOrder() bool { return true }

func (p publisher) Publish(_ context.Context, messages []relay.Message) []error {
	for i := range messages {
		p.publish(messages[i].Payload)
	}
	return nil
}

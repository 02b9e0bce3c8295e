package trial

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

// Ours is this project's outbox as a [Contender].
type Ours struct {
	Outbox *outbox.Outbox
	Config relay.Config
	// Wrap, if set, returns the relay's publisher. It receives the one that passes messages to the broker.
	Wrap func(broker relay.Publisher) relay.Publisher
	// InTx makes Send use [outbox.Outbox.InTx], which wakes relays, instead of a plain transaction.
	InTx bool
	// Business, if set, is a statement with two arguments that Send runs first.
	Business string
}

// Pool implements [Contender].
func (o Ours) Pool() Pool { return PoolOf(o.Outbox.DB().BeginTx) }

// Send implements [Contender].
func (o Ours) Send(ctx context.Context, messages ...outbox.Message) error {
	write := func(ctx context.Context, tx *sql.Tx) error {
		if o.Business != "" {
			if _, err := tx.ExecContext(ctx, o.Business, 1, 1); err != nil {
				return err
			}
		}
		_, err := o.Outbox.Enqueue(ctx, tx, messages...)
		return err
	}
	return Retry(ctx, o.Outbox.Dialect(), func() error {
		if o.InTx {
			return o.Outbox.InTx(ctx, nil, write)
		}
		return InTx(ctx, o.Outbox.DB().BeginTx, sql.TxOptions{}, func(tx *sql.Tx) error { return write(ctx, tx) })
	})
}

// Relay implements [Contender].
func (o Ours) Relay(ctx context.Context, b *Broker, stop <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { <-stop; cancel() }()
	erred := func(op any, err error) {
		if ctx.Err() == nil { // ignore errors caused by the stop
			b.Erred(fmt.Errorf("relay: %s: %w", op, err))
		}
	}
	config := o.Config
	config.Observer = relay.ObserverFunc(func(e relay.Event) {
		switch e := e.(type) {
		case relay.Settled:
			b.Mark(e.Published)
		case relay.Erred:
			erred(e.Op, e.Err)
		case relay.ArchiveFailed:
			erred("archive", e.Err)
		}
		if o.Config.Observer != nil {
			o.Config.Observer.Observe(e)
		}
	})
	var p relay.Publisher = publisher{b}
	if o.Wrap != nil {
		p = o.Wrap(p)
	}
	r, err := relay.New(o.Outbox, p, config)
	if err != nil {
		return err
	}
	err = r.Run(ctx)
	if ctx.Err() == nil {
		return err
	}
	return nil // another relay may finish while this one is starting
}

// publisher keeps order, like a broker's client with a pipeline.
type publisher struct{ broker *Broker }

// KeepsOrder returns true: nothing ever fails.
func (publisher) KeepsOrder() bool { return true }

// Publish accepts all messages.
func (p publisher) Publish(_ context.Context, messages []relay.Message) []error {
	for i := range messages {
		p.broker.Publish(messages[i].Payload)
	}
	return nil
}

package consumer

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/sqltx"
	"github.com/outbox-suite/outbox/relay"
)

// A handler applies the messages of one type.
type handler struct {
	begin func(context.Context, *sql.DB, *sql.TxOptions) (tx any, own outbox.Tx, err error)
	// run decodes the messages and calls the user's function. It is nil for types that have none.
	run      func(ctx context.Context, tx any, messages []relay.Message) error
	batches  bool
	settings Settings
	timeout  time.Duration // from the settings, or 0
	rules    handling.Rules
	running  int // guarded by the budget
}

// Handle makes f the handler of the event's type, in any topic. It panics if the type is empty or has a
// handler already. To change its timeout or its retries, see [Consumer.Configure].
//
// What f writes in tx, the record of the message and whatever f enqueues in tx commit together. Anything else,
// such as an HTTP call, may happen again. f must return the error of any failed statement, must
// not commit or roll back, and must return when ctx ends. Handlers of different keys run concurrently.
func Handle[T any](c *Consumer, event outbox.Event[T], f func(ctx context.Context, tx *sql.Tx, value T) error) {
	HandleWith(c, c.begin, event, f)
}

// A Begin begins a transaction of a library's own type, such as pgx's or sqlx's. Handlers get tx. The consumer records
// messages in own, which is the same transaction, and calls own's Commit or Rollback. The transaction must use
// db's connections, and must roll back when ctx ends.
type Begin[Tx any] = func(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (tx Tx, own outbox.Tx, err error)

// HandleWith is like [Handle], for a transaction of another type.
func HandleWith[Tx, T any](c *Consumer, begin Begin[Tx], event outbox.Event[T], f func(ctx context.Context, tx Tx, value T) error) {
	if f == nil {
		panic(missingPart)
	}
	register(c, begin, event, false, func(ctx context.Context, tx Tx, values []T) error { return f(ctx, tx, values[0]) })
}

// HandleBatch is like [Handle], but f gets many messages in one transaction. They are in order within each key, and none
// was handled before. [Messages] returns their ids and keys, and [Settings] limits their number.
//
// If f fails, the batch is halved and each half is tried, until the bad message is alone. Only then does it spend an
// attempt. After a timeout or a deadlock, f may get single messages for a while.
// So it may see a message several times, and the batch may have just one.
func HandleBatch[T any](c *Consumer, event outbox.Event[T], f func(ctx context.Context, tx *sql.Tx, values []T) error) {
	HandleBatchWith(c, c.begin, event, f)
}

// HandleBatchWith is like [HandleBatch], for a transaction of another type.
func HandleBatchWith[Tx, T any](c *Consumer, begin Begin[Tx], event outbox.Event[T], f func(ctx context.Context, tx Tx, values []T) error) {
	register(c, begin, event, true, f)
}

const missingPart = "consumer: Handle needs an event with a Type, and a function"

func register[Tx, T any](c *Consumer, begin Begin[Tx], event outbox.Event[T], batches bool, f func(context.Context, Tx, []T) error) {
	c.beforeStart("Handle")
	if event.Type == "" || f == nil || begin == nil {
		panic(missingPart)
	}
	if c.handlers[event.Type] != nil {
		panic(fmt.Sprintf("consumer: type %q has a handler already", event.Type))
	}
	run := func(ctx context.Context, tx any, messages []relay.Message) error {
		values := make([]T, len(messages))
		for i := range messages {
			value, err := event.Decode(messages[i].Payload)
			if err != nil {
				return decodeError(err)
			}
			values[i] = value
		}
		typed, _ := tx.(Tx)
		return f(ctx, typed, values)
	}
	c.handlers[event.Type] = &handler{begin: untyped(begin), batches: batches, run: run}
	c.deriveRules()
	c.identity.Announce()
}

func untyped[Tx any](begin Begin[Tx]) Begin[any] {
	return func(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (any, outbox.Tx, error) {
		return begin(ctx, db, opts)
	}
}

// begin is the [Begin] of package sql.
func (c *Consumer) begin(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (*sql.Tx, outbox.Tx, error) {
	tx, end, err := dialect.Begin(ctx, c.outbox.Dialect(), db, opts)
	return tx, sqltx.Join(tx, end), err
}

type messagesKey struct{}

// Message returns the message that a handler was called for, with its id, key, headers and attempt. Do not
// change it. In a batch handler, it returns the first message. Outside a handler, it returns the zero value.
func Message(ctx context.Context) relay.Message {
	if messages := Messages(ctx); len(messages) > 0 {
		return messages[0]
	}
	return relay.Message{}
}

// Messages is like [Message] for a batch handler. It returns one message for each value, in the same order.
func Messages(ctx context.Context) []relay.Message {
	messages, _ := ctx.Value(messagesKey{}).([]relay.Message)
	return messages
}

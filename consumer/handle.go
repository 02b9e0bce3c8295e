package consumer

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

// handler decodes a message and applies it.
type handler func(ctx context.Context, tx *sql.Tx, payload []byte) error

// Handle makes f the handler of the event's type, in any topic. It panics if the type is empty or has a
// handler already.
//
// What f writes in tx, the record of the message and whatever f enqueues in tx commit together. Anything else,
// such as an HTTP call, may happen again. f must return the error of any failed statement, must
// not commit or roll back, and must return when ctx ends. Handlers of different keys run concurrently.
func Handle[T any](c *Consumer, event outbox.Event[T], f func(ctx context.Context, tx *sql.Tx, value T) error) {
	c.beforeStart("Handle")
	if event.Type == "" || f == nil {
		panic("consumer: Handle needs an event with a Type, and a function")
	}
	if c.handlers[event.Type] != nil {
		panic(fmt.Sprintf("consumer: type %q has a handler already", event.Type))
	}
	c.handlers[event.Type] = func(ctx context.Context, tx *sql.Tx, payload []byte) error {
		value, err := event.Decode(payload)
		if err != nil {
			return Permanent(err)
		}
		return f(ctx, tx, value)
	}
}

// Permanent marks a handler's error as one that no retry can fix: the message is dead at once. It is
// [relay.Permanent], and that package's other marks work too.
func Permanent(err error) error { return relay.Permanent(err) }

type messageKey struct{}

// Message returns the message that a handler was called for, with its id, key, headers and attempt. Do not
// change it. Outside a handler, Message returns the zero value.
func Message(ctx context.Context) relay.Message {
	m, _ := ctx.Value(messageKey{}).(relay.Message)
	return m
}

// Outcome is what became of a message that did not fail.
type Outcome string

// The outcomes.
const (
	Handled   Outcome = "handled"   // the handler ran, and its transaction committed
	Duplicate Outcome = "duplicate" // the message was handled before
	Skipped   Outcome = "skipped"   // no handler has its type; see Config.SkipUnknown
)

// Middleware surrounds each attempt at a message, outside its transaction. It must call next and
// return its error. The handler gets the context that next was given.
type Middleware func(ctx context.Context, m relay.Message, next func(context.Context) (Outcome, error)) (Outcome, error)

// Use adds middleware, for example for traces. The one added first runs first.
func (c *Consumer) Use(m Middleware) {
	c.beforeStart("Use")
	c.middleware = append(c.middleware, m)
}

// attempt handles m, inside the middleware.
func (c *Consumer) attempt(ctx context.Context, m relay.Message) error {
	next := func(ctx context.Context) (Outcome, error) { return c.apply(ctx, m) }
	for _, outer := range slices.Backward(c.middleware) {
		inner := next
		next = func(ctx context.Context) (Outcome, error) { return outer(ctx, m, inner) }
	}
	_, err := next(context.WithValue(ctx, messageKey{}, m))
	return err
}

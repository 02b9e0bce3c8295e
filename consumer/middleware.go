package consumer

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

// Outcome is what became of a message that did not fail.
type Outcome string

// The outcomes.
const (
	Handled   Outcome = "handled"   // the handler succeeded, and the message is recorded
	Duplicate Outcome = "duplicate" // the message was handled before
	Skipped   Outcome = "skipped"   // no handler has its type; see [Consumer.Ignore] and Config.SkipUnknown
)

// Middleware surrounds each attempt at a message, outside its transaction. It must call next and
// return its error. The handler gets the context that next was given.
//
// If the consumer has a batch handler or Settings.ShareTx, the calls for several messages may nest. Middleware
// must then not wait for its own call for another message. A batch handler gets the first message's context.
// Calling next again retries a message only if it is alone in its transaction.
type Middleware func(ctx context.Context, m relay.Message, next func(context.Context) (Outcome, error)) (Outcome, error)

// Use adds middleware, for example for traces. The one added first runs first.
func (c *Consumer) Use(m Middleware) {
	c.beforeStart("Use")
	c.middleware = append(c.middleware, m)
}

// attempt handles messages in one transaction, inside the middleware.
func (c *Consumer) attempt(ctx context.Context, messages ...relay.Message) error {
	var (
		contexts = make([]context.Context, len(messages))
		outcomes []Outcome
		failure  error
		nest     func(i int) error
	)
	// nest runs the middleware of message i around that of the next. The innermost call applies them all.
	nest = func(i int) error {
		next := func(ctx context.Context) (_ Outcome, err error) {
			if failure != nil && len(messages) > 1 { // the retries of nested middleware would multiply
				return "", failure
			}
			contexts[i] = ctx //nolint:fatcontext // it is passed on, not nested
			if i+1 < len(messages) {
				err = nest(i + 1)
			} else {
				outcomes, failure = c.apply(contexts, messages) //nolint:contextcheck // ctx is among them
				err = failure
			}
			if err != nil || outcomes == nil {
				return "", err
			}
			return outcomes[i], nil
		}
		for _, outer := range slices.Backward(c.middleware) {
			inner := next
			next = func(ctx context.Context) (Outcome, error) { return outer(ctx, messages[i], inner) }
		}
		_, err := next(context.WithValue(ctx, messagesKey{}, messages[i:i+1]))
		return err
	}
	err := nest(0)
	applied := err == nil && outcomes != nil
	switch {
	case applied, len(messages) == 1:
		return err
	case failure != nil:
		return failure
	case err != nil:
		return &handling.SplitError{Cause: err.Error()}
	default:
		return &handling.SplitError{Cause: "middleware did not call next"}
	}
}

package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/sqltx"
)

// Ready returns nil if the consumer can receive and handle messages, and otherwise says why not. It combines
// [relay.Relay.Ready], whose advice and costs apply, with [receive.Receiver.Ready] if there is a source.
// You can call it at any time, and show its error. It fails unless [Consumer.Run] runs, and if the
// pool does not suit the [Begin] of an engine's package.
//
// With a full backlog, a consumer stays ready, so that you can deploy faster handlers. It becomes unready if no message
// moves for a minute plus its handlers' longest Timeout.
func (c *Consumer) Ready(ctx context.Context) error {
	r := c.relay.Load()
	if r == nil {
		return errors.New("the consumer is not running")
	}
	if wrong := c.wrongSetup.Load(); wrong != nil {
		return *wrong
	}
	if err := r.Ready(ctx); err != nil || c.cfg.Source == nil {
		return err
	}
	return c.receiver.Ready(ctx)
}

// tryTimeout bounds [Consumer.tryBegins].
const tryTimeout = 3 * time.Second

// tryBegins calls each engine's [Begin] once, so that a wrong pool stops a rollout before any message arrives. A user's
// own Begin may expect a message, so only its first message tests it.
func (c *Consumer) tryBegins(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	tried := make(map[sqltx.BeginID]bool)
	for _, h := range c.handlers {
		if !h.beginID.Plain() || tried[h.beginID] {
			continue
		}
		tried[h.beginID] = true
		_, own, err := h.begin(ctx, c.outbox.DB(), c.cfg.TxOptions)
		if err != nil {
			c.noteSetup(ctx, err) // the relay reports other errors
			continue
		}
		_ = own.Rollback()
	}
}

// noteSetup logs the first error of a [Begin] that no retry can fix, and keeps it for [Consumer.Ready].
func (c *Consumer) noteSetup(ctx context.Context, err error) {
	wrong, ok := errors.AsType[sqltx.SetupError](err)
	if ok && c.wrongSetup.CompareAndSwap(nil, &wrong) {
		c.notes.log.ErrorContext(ctx, "a handler cannot begin its transaction", "error", wrong)
	}
}

package consumer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/received"
	"github.com/outbox-suite/outbox/relay"
)

var (
	_ relay.Serial     = (*Consumer)(nil)
	_ relay.Classifier = (*Consumer)(nil)
)

// Publish implements [relay.Publisher]: it handles each message in its own transaction. The relay must
// serve the consumer's outbox.
func (c *Consumer) Publish(ctx context.Context, messages []relay.Message) []error {
	c.started.Store(true)
	errs := make([]error, len(messages))
	for i, m := range messages {
		if c.revised(&m) {
			errs[i] = c.inTurn(ctx, m)
		} else {
			errs[i] = c.attempt(ctx, m)
		}
	}
	return errs
}

// OneByOne implements [relay.Serial], so that a slow handler delays only its own key.
func (*Consumer) OneByOne(string) bool { return true }

// Classify implements [relay.Classifier], so that a slow or failing handler delays only its own type.
// A consumer's only handler needs no name, and may then use all calls.
func (c *Consumer) Classify(_, messageType string) relay.Class {
	if len(c.handlers) == 1 || c.handlers[messageType] == nil {
		return relay.Class{CountsTimeouts: true}
	}
	return relay.Class{Name: messageType, CountsTimeouts: true}
}

// apply runs m's handler in the inbox's transaction.
func (c *Consumer) apply(ctx context.Context, m relay.Message) (Outcome, error) {
	h := c.handlers[m.Type]
	if h == nil {
		if err := c.unknown(ctx, &m); err != nil {
			return "", err
		}
		if !c.revised(&m) {
			return Skipped, nil
		}
	}
	if c.outbox.Dialect().Capabilities().SingleWriter {
		defer c.pacer.begin(ctx)()
	}
	ran := false
	effect := func(ctx context.Context, tx *sql.Tx) error {
		if ran = true; h == nil {
			return nil // only its revision counts
		}
		return guard(ctx, tx, h, m.Payload)
	}
	var handled bool
	var err error
	if c.revised(&m) {
		handled, err = c.handleNext(ctx, &m, effect)
	} else {
		handled, err = c.inbox.Handle(ctx, c.outbox.DB(), c.cfg.Name, m.ID.String(), effect)
	}
	switch {
	case err != nil:
		return "", c.judge(ctx, &m, err, ran)
	case !handled:
		return Duplicate, nil
	case h == nil:
		return Skipped, nil
	}
	return Handled, nil
}

// unknown returns the error for a message without a handler, or nil if the message may be skipped.
func (c *Consumer) unknown(ctx context.Context, m *relay.Message) error {
	if c.cfg.Source != nil && !c.purged(m.CreatedAt) {
		arrived, err := c.inbox.Recorded(ctx, c.outbox.DB(), received.Receipts, m.ID.String())
		if err != nil {
			return relay.Unavailable(err)
		}
		if !arrived {
			return Permanent(fmt.Errorf("the message was enqueued here, not received: give the consumer another prefix than %q, which a producer uses", c.outbox.Tables().Prefix))
		}
	}
	if !c.cfg.SkipUnknown {
		return Permanent(fmt.Errorf("no handler has the type %q: add one and requeue the message, or set SkipUnknown", m.Type))
	}
	return nil
}

// purged reports whether the inbox may have forgotten a message of this time.
func (c *Consumer) purged(at time.Time) bool {
	return c.cfg.Relay.InboxRetention > 0 && time.Since(at) >= c.cfg.Relay.InboxRetention
}

// judge marks an error for the relay. ran reports whether the handler was called.
func (c *Consumer) judge(ctx context.Context, m *relay.Message, err error, ran bool) error {
	if _, panicked := errors.AsType[*panicError](err); panicked && c.again(ctx, "panic "+m.ID.String()) {
		return Permanent(err)
	}
	if ran {
		return err
	}
	if ctx.Err() != nil { // the time ran out before the handler began
		return relay.Unavailable(err)
	}
	if errors.Is(err, outbox.ErrInvalid) {
		return Permanent(err)
	}
	// The database failed before the handler ran, which is not the message's fault. A conflict
	// may be: another instance may be handling it.
	if failure, ok := errors.AsType[*outbox.Error](err); ok && failure.Class != dialect.Conflict {
		return relay.Unavailable(err)
	}
	return err
}

// again records a fact in the inbox, where all instances see it, and reports whether it was there
// already. After an error it reports false.
func (c *Consumer) again(ctx context.Context, fact string) bool {
	fresh, err := c.inbox.Handle(ctx, c.outbox.DB(), c.cfg.Name, fact, noEffect)
	return err == nil && !fresh
}

func noEffect(context.Context, *sql.Tx) error { return nil }

// guard calls a handler, and turns its panic into an error.
func guard(ctx context.Context, tx *sql.Tx, h handler, payload []byte) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &panicError{value: v, place: panicPlace()}
		}
	}()
	return h(ctx, tx, payload)
}

type panicError struct {
	value any
	place string
}

func (e *panicError) Error() string {
	return fmt.Sprintf("handler panicked: %v, at %s", e.value, e.place)
}

// panicPlace returns the innermost calls of the panic that its caller has recovered.
func panicPlace() string {
	var pcs [32]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(3, pcs[:])])
	var calls []string
	for more := true; more && len(calls) < 4; {
		var f runtime.Frame
		if f, more = frames.Next(); strings.Contains(f.Function, "outbox/consumer.Handle[") {
			break
		}
		if !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "internal/runtime/") {
			calls = append(calls, fmt.Sprintf("%s:%d", f.File, f.Line))
		}
	}
	return strings.Join(calls, " from ")
}

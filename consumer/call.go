package consumer

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"

	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

// callHandler passes the transaction's new messages to its handler. A batch yields if another meets a conflict.
func (t *transaction) callHandler(ctx context.Context) error {
	if !t.batch {
		return t.callFresh(ctx)
	}
	leave := t.consumer.rivals.join(t)
	err := t.callFresh(ctx)
	leave()
	if errors.Is(context.Cause(ctx), errYield) {
		return errYield
	}
	return err
}

// callFresh calls a batch handler once, and any other handler for each message.
func (t *transaction) callFresh(ctx context.Context) error {
	var batch []relay.Message
	for _, i := range t.fresh {
		switch {
		case !t.consumer.handles(&t.messages[i]): // only its revision counts
		case t.batch && !t.handler.batches:
			if err := t.callShared(ctx, i); err != nil {
				return err
			}
		default:
			batch = append(batch, t.messages[i])
		}
	}
	if len(batch) == 0 {
		return nil
	}
	return t.call(ctx, batch)
}

// callShared calls the handler for one message of a shared transaction. The context comes from that
// message's own middleware, and also ends with the transaction's.
func (t *transaction) callShared(ctx context.Context, i int) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if mayGoOn := handling.CallOf(ctx).MayGoOn; mayGoOn != nil && !mayGoOn(t.messages[i].Deadline) {
		return errors.New("the shared transaction has lasted too long for its next message")
	}
	if staller := t.consumer.engine.Staller; staller != nil {
		if err := staller.CheckRows(t.end); err != nil {
			return err
		}
	}
	own, cancel := context.WithCancelCause(handling.WithTimeout(t.contexts[i]))
	context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
	return t.call(own, t.messages[i:i+1]) //nolint:contextcheck // it ends with ctx
}

// call calls the handler, and turns its panic into an error.
func (t *transaction) call(ctx context.Context, messages []relay.Message) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &panicError{value: v, place: panicPlace()}
		}
	}()
	t.ran = true
	return t.handler.run(context.WithValue(ctx, messagesKey{}, messages), t.tx, messages)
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
	n := runtime.Callers(3, pcs[:])
	frames := runtime.CallersFrames(pcs[:n])
	var calls []string
	for more := true; more && len(calls) < 4; {
		var f runtime.Frame
		f, more = frames.Next()
		if strings.Contains(f.Function, "outbox-suite/outbox/consumer.") {
			break
		}
		if !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "internal/runtime/") {
			calls = append(calls, fmt.Sprintf("%s:%d", f.File, f.Line))
		}
	}
	return strings.Join(calls, " from ")
}

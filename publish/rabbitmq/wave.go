package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/internal/waves"
)

// waveSize limits the unconfirmed messages of a call.
const waveSize = 512

// result is the server's verdict on a message. The zero value is an unknown outcome.
type result struct {
	acked, nacked bool
	returned      *amqp.Return
}

// send publishes a wave and returns each message's verdict. If it returns an error, some messages
// may have no verdict and the channel must not be used again.
func (c *channel) send(ctx context.Context, closed <-chan struct{}, messages []*publishing) ([]result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	confirms := make(chan *amqp.DeferredConfirmation, len(messages))
	done := make(chan error, 1)
	// A write to a full socket cannot be canceled, so another goroutine writes.
	go func() { done <- c.write(ctx, messages, confirms) }()
	err := c.wait(ctx, closed, done)
	return c.verdicts(messages, confirms), err
}

// write publishes the messages, sends their pending confirmations on confirms, and waits for the server's answers.
func (c *channel) write(ctx context.Context, messages []*publishing, confirms chan<- *amqp.DeferredConfirmation) error {
	pending := make([]*amqp.DeferredConfirmation, 0, len(messages))
	for _, m := range messages {
		if ctx.Err() != nil {
			return errNoConfirm
		}
		confirm, err := c.amqp.PublishWithDeferredConfirm(m.exchange, m.key, m.mandatory, false, m.Publishing)
		if err != nil {
			return fmt.Errorf("%w: %w", errLost, err)
		}
		confirms <- confirm
		pending = append(pending, confirm)
	}
	for _, confirm := range pending {
		if _, err := confirm.WaitContext(ctx); err != nil {
			return errNoConfirm
		}
	}
	return nil
}

// wait waits until the server has answered the whole wave. If it stops earlier, it returns the reason.
func (c *channel) wait(ctx context.Context, closed <-chan struct{}, done <-chan error) error {
	for {
		select {
		case err := <-done:
			if c.alive() && !errors.Is(err, amqp.ErrClosed) {
				return err
			}
			// The channel has closed, and one of the cases below will say why.
		case <-ctx.Done():
			return errNoConfirm
		case <-closed:
			return waves.ErrClosed
		case <-c.conn.gone:
			return fmt.Errorf("%w: %w", errLost, c.conn.err)
		case reason := <-c.closes:
			kind := errException
			if !c.conn.alive() {
				kind = errLost
			}
			return fmt.Errorf("%w: %w", kind, cmp.Or(reason, amqp.ErrClosed))
		}
	}
}

// verdicts collects what the server has answered so far.
//
// Each verdict comes from the message's own confirmation. The client's NotifyPublish is
// not safe: it turns a nack into an ack when a later multiple ack spans its tag.
func (c *channel) verdicts(messages []*publishing, confirms <-chan *amqp.DeferredConfirmation) []result {
	results := make([]result, len(messages))
	for i := range len(confirms) {
		confirm := <-confirms
		select {
		case <-confirm.Done():
			// The client itself nacks whatever is pending when a channel closes.
			results[i] = result{acked: confirm.Acked(), nacked: !confirm.Acked() && c.alive()}
		default:
		}
	}
	// The server returns an unroutable message before it acks it, so read the returns after the acks.
	returned := make(map[string]*amqp.Return)
	for range len(c.returns) {
		r := <-c.returns
		returned[r.MessageId] = &r
	}
	for i, m := range messages {
		results[i].returned = returned[m.MessageId]
	}
	return results
}

// Package waves holds the loop of a call of Publish. A wave is a group of messages that are sent together.
// The loop sends waves until each message has an outcome, and never sends a message after an earlier one of its key has failed.
package waves

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// ErrClosed is the error of a publisher that is closed.
var ErrClosed = errors.New("publisher is closed")

// Closed returns the outcome of a message whose publisher is closed. Its text begins with name.
func Closed(name string) error { return relay.Unavailable(fmt.Errorf("%s: %w", name, ErrClosed)) }

// A Call is one call of Publish. Its methods name a message by its index.
type Call struct {
	Messages []relay.Message

	name   string
	closed <-chan struct{}
	done   []bool
	errs   []error
}

// NewCall returns a call. Its own errors begin with name. It gives up once closed is closed.
func NewCall(name string, closed <-chan struct{}, messages []relay.Message) *Call {
	return &Call{Messages: messages, name: name, closed: closed, done: make([]bool, len(messages)), errs: make([]error, len(messages))}
}

// Settle records a message's outcome; nil means accepted. Different messages may be settled concurrently.
func (c *Call) Settle(i int, err error) { c.done[i], c.errs[i] = true, err }

// Settled reports whether a message has an outcome.
func (c *Call) Settled(i int) bool { return c.done[i] }

// Admit applies the relay's deadlines and controls again, and returns the messages that may still be sent. It settles
// the others as recalled, with the later ones of their keys. Call it after the last wait before sending.
func (c *Call) Admit(ctx context.Context, wave []int) []int {
	permit := passthrough.PermitOf(ctx)
	admitted := make([]int, 0, len(wave))
	recalled := make(map[string]bool) // by key
	for _, i := range wave {
		m := &c.Messages[i]
		if m.HasKey() && recalled[m.Key] {
			c.Settle(i, passthrough.ErrRecalled)
			continue
		}
		allowed := permit.Use(m.Deadline)
		if allowed {
			admitted = append(admitted, i)
			continue
		}
		c.Settle(i, passthrough.ErrRecalled)
		if m.HasKey() {
			recalled[m.Key] = true
		}
	}
	return admitted
}

// Fail gives err to all messages without an outcome, and returns the results of Publish.
func (c *Call) Fail(err error) []error {
	for i, done := range c.done {
		if !done {
			c.Settle(i, err)
		}
	}
	return c.errs
}

// Run calls send until every message has an outcome, and returns the results of Publish. Send gets the messages
// without an outcome, in order, and settles those that it can. If it returns an error, all others fail with that.
func (c *Call) Run(ctx context.Context, send func(open []int) error) []error {
	for open := c.open(); len(open) > 0; open = c.open() {
		select {
		case <-c.closed:
			return c.Fail(Closed(c.name))
		default:
		}
		if ctx.Err() != nil {
			return c.Fail(fmt.Errorf("%s: not sent: %w", c.name, context.Cause(ctx)))
		}
		if err := send(open); err != nil {
			return c.Fail(err)
		}
	}
	return c.errs
}

// open fails the messages that follow a failed one of their key, and returns those still without an outcome.
func (c *Call) open() (open []int) {
	failed := make(map[string]error) // the first error of each key
	for i := range c.Messages {
		switch m := &c.Messages[i]; {
		case c.done[i]:
			if c.errs[i] != nil && m.HasKey() {
				failed[m.Key] = cmp.Or(failed[m.Key], c.errs[i])
			}
		case m.HasKey() && errors.Is(failed[m.Key], passthrough.ErrRecalled):
			c.Settle(i, passthrough.ErrRecalled)
		case m.HasKey() && failed[m.Key] != nil:
			c.Settle(i, fmt.Errorf("%s: not sent, because an earlier message of its key was not accepted", c.name))
		default:
			open = append(open, i)
		}
	}
	return open
}

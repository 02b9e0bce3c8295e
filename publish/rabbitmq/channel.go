package rabbitmq

import (
	"context"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/relay"
)

// slot holds a channel, which one call uses at a time.
type slot struct{ ch *channel }

func (p *Publisher) take() *slot {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	s := p.idle[last]
	p.idle = p.idle[:last]
	return s
}

func (p *Publisher) give(s *slot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, s)
}

// drop abandons the channel and its pending confirms.
func (s *slot) drop() {
	if s.ch != nil {
		go func(ch *amqp.Channel) { _ = ch.Close() }(s.ch.amqp)
		s.ch = nil
	}
}

// channel is a channel in confirm mode. It carries one wave of messages at a time.
type channel struct {
	conn *connection
	amqp *amqp.Channel
	// returns receives the messages that the server could not route. It has room for a whole wave,
	// because the client drops a return that does not fit, and the message would then count as accepted.
	returns <-chan amqp.Return
	closes  <-chan *amqp.Error
}

// usable returns the slot's channel, and opens one if there is none. It does not
// wait for a server that blocks publishers.
func (s *slot) usable(ctx context.Context, p *Publisher) (*channel, error) {
	conn, err := p.connected(ctx)
	if err != nil {
		return nil, err
	}
	if reason := conn.blocked.Load(); reason != nil {
		return nil, relay.Unavailable(fmt.Errorf("rabbitmq publisher: not sent: %w: %s", errBlocked, *reason))
	}
	if s.ch != nil && s.ch.conn == conn && s.ch.alive() {
		return s.ch, nil
	}
	s.ch = nil
	opened := make(chan *channel, 1)
	err = conn.ask(ctx, p.closed, func() error {
		ch, err := conn.open()
		opened <- ch
		return err
	})
	if err != nil {
		go func() { // close the channel if it opens after the call has given up
			if ch := <-opened; ch != nil {
				_ = ch.amqp.Close()
			}
		}()
		return nil, stopped(ctx, conn, fmt.Errorf("no channel is opened: %w", err))
	}
	s.ch = <-opened
	return s.ch, nil
}

func (c *channel) alive() bool { return !c.amqp.IsClosed() && c.conn.alive() }

// open opens a channel. It has no timeout: it waits until the server answers or the connection closes.
func (c *connection) open() (*channel, error) {
	ac, err := c.amqp.Channel()
	if err != nil {
		return nil, err
	}
	ch := &channel{
		conn:    c,
		amqp:    ac,
		returns: ac.NotifyReturn(make(chan amqp.Return, waveSize)),
		closes:  ac.NotifyClose(make(chan *amqp.Error, 1)),
	}
	if err := ac.Confirm(false); err != nil {
		return nil, err
	}
	return ch, nil
}

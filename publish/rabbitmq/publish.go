package rabbitmq

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/relay"
)

// Publish sends the messages and waits until they are confirmed or ctx ends. Unconfirmed
// messages fail, but may still arrive.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	c := &call{p: p, messages: messages, states: make([]state, len(messages))}
	for i := range messages {
		s := &c.states[i]
		s.publishing, s.err = p.encode(&messages[i])
		s.done = s.err != nil
	}
	select {
	case p.places <- struct{}{}:
		s := p.take()
		c.run(ctx, s)
		p.give(s)
		<-p.places
	case <-ctx.Done():
		c.fail(fmt.Errorf("rabbitmq publisher: no channel is free: %w", context.Cause(ctx)))
	case <-p.closed:
		c.fail(relay.Unavailable(fmt.Errorf("rabbitmq publisher: %w", errClosed)))
	}
	errs := make([]error, len(messages))
	for i := range errs {
		errs[i] = c.states[i].err
	}
	return errs
}

// call is one call of Publish.
type call struct {
	p        *Publisher
	messages []relay.Message
	states   []state
	// alone makes each wave a single message, to find out which message made the server close a channel.
	alone bool
	// renewed is set once the call has moved to a connection with a new credential.
	renewed bool
}

// state is a message's outcome so far.
type state struct {
	*publishing
	done bool
	err  error
}

// run sends the messages in waves until all are done. A wave is a group of messages that are sent together.
func (c *call) run(ctx context.Context, s *slot) {
	for {
		wave := c.next()
		if len(wave) == 0 {
			return
		}
		select {
		case <-c.p.closed:
			c.fail(relay.Unavailable(fmt.Errorf("rabbitmq publisher: %w", errClosed)))
			return
		default:
		}
		if ctx.Err() != nil {
			c.fail(fmt.Errorf("rabbitmq publisher: not sent: %w", context.Cause(ctx)))
			return
		}
		ch, err := s.usable(ctx, c.p)
		if err != nil {
			c.fail(err)
			return
		}
		wave, err = c.prepare(ctx, ch.conn, wave)
		if err != nil {
			c.fail(err)
			return
		}
		if len(wave) == 0 {
			continue
		}
		sent := make([]*publishing, len(wave))
		for n, i := range wave {
			sent[n] = c.states[i].publishing
		}
		results, why := ch.send(ctx, c.p.closed, sent)
		left := c.settle(ch.conn, wave, results)
		if why == nil {
			continue
		}
		s.drop()
		switch {
		case !errors.Is(why, errException):
			c.fail(stopped(ctx, ch.conn, why))
			return
		case c.renew(ch.conn, why):
		case len(left) == 1:
			c.blame(ch.conn, left[0], why)
			c.alone = false
		default:
			c.alone = true
		}
	}
}

// renew reports whether err is a refusal that a new credential may fix. If so, the next wave
// reconnects. A call reconnects at most once for this reason.
func (c *call) renew(conn *connection, err error) bool {
	if c.renewed || !isCode(err, amqp.AccessRefused) {
		return false
	}
	c.renewed = c.p.retire(conn)
	return c.renewed
}

// blame fails the message that made the server close the channel. If access was refused, it also
// fails the topic's other messages, because each of them would close another channel.
func (c *call) blame(conn *connection, culprit int, why error) {
	conn.known.Delete(c.states[culprit].place())
	err, refused := c.explain(why, culprit), isCode(why, amqp.AccessRefused)
	for i := range c.states {
		if s := &c.states[i]; i == culprit || refused && !s.done && c.messages[i].Topic == c.messages[culprit].Topic {
			s.done, s.err = true, err
		}
	}
}

// next chooses the messages of the next wave, in order.
func (c *call) next() []int {
	var wave []int
	for i := range c.states {
		if c.states[i].done {
			continue
		}
		wave = append(wave, i)
		if c.alone || len(wave) == waveSize {
			break
		}
	}
	return wave
}

// prepare fails the messages that would make the server close the channel or connection, and returns
// the rest. If it returns an error, the whole call fails.
func (c *call) prepare(ctx context.Context, conn *connection, wave []int) ([]int, error) {
	var rest []int
	checked := make(map[place]error)
	for _, i := range wave {
		s := &c.states[i]
		err, known := checked[s.place()]
		if !known {
			err = conn.check(ctx, c.p, s.publishing)
			checked[s.place()] = err
		}
		most := conn.amqp.Config.FrameSize
		switch {
		case isUnanswered(err):
			return nil, stopped(ctx, conn, err)
		case !known && c.renew(conn, err):
			return nil, nil
		case err != nil:
			s.done, s.err = true, c.explain(err, i)
		case most > 0 && s.headers > most:
			s.done, s.err = true, relay.Permanent(fmt.Errorf("rabbitmq publisher: topic %q: headers and other attributes have up to %d bytes, and the server's frame size is %d: shorten the headers, or raise frame_max", c.messages[i].Topic, s.headers, most))
		default:
			rest = append(rest, i)
		}
	}
	return rest, nil
}

// settle records a wave's outcomes and returns the messages whose outcome is unknown.
func (c *call) settle(conn *connection, wave []int, results []result) (left []int) {
	for n, i := range wave {
		s, r := &c.states[i], &results[n]
		switch topic := c.messages[i].Topic; {
		case r.returned != nil:
			s.done, s.err = true, c.unroutable(conn, i, r.returned)
		case r.nacked:
			s.done, s.err = true, relay.Backpressure(fmt.Errorf("rabbitmq publisher: topic %q: a queue is full or has failed (nack): check its consumers and its length limit", topic))
		case r.acked:
			s.done = true
			c.p.missing.Found(topic)
		default:
			left = append(left, i)
		}
	}
	return left
}

// fail fails all unfinished messages.
func (c *call) fail(err error) {
	for i := range c.states {
		if s := &c.states[i]; !s.done {
			s.done, s.err = true, err
		}
	}
}

package rabbitmq

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// Publish sends the messages and waits until they are confirmed or ctx ends. Unconfirmed
// messages fail, but may still arrive.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	c := &call{Call: waves.NewCall("rabbitmq publisher", p.closed, messages), p: p, encoded: make([]*publishing, len(messages))}
	for i := range messages {
		var err error
		c.encoded[i], err = p.encode(&messages[i])
		if err != nil {
			c.Settle(i, err)
		}
	}
	select {
	case p.places <- struct{}{}:
		defer func() { <-p.places }()
	case <-ctx.Done():
		return c.Fail(fmt.Errorf("rabbitmq publisher: no channel is free: %w", context.Cause(ctx)))
	case <-p.closed:
		return c.Fail(waves.Closed("rabbitmq publisher"))
	}
	s := p.take()
	defer p.give(s)
	return c.Run(ctx, func(open []int) error {
		if c.alone {
			open = open[:1]
		}
		return c.send(ctx, s, open[:min(len(open), waveSize)])
	})
}

// call is one call of Publish.
type call struct {
	*waves.Call
	p       *Publisher
	encoded []*publishing
	// alone makes each wave a single message, to find out which message made the server close a channel.
	alone bool
	// renewed is set once the call has moved to a connection with a new credential.
	renewed bool
}

// send sends a wave and settles what the server has answered. An error ends the call.
func (c *call) send(ctx context.Context, s *slot, wave []int) error {
	ch, err := s.usable(ctx, c.p)
	if err != nil {
		return err
	}
	wave, err = c.prepare(ctx, ch.conn, wave)
	if err != nil {
		return err
	}
	wave = c.Admit(ctx, wave)
	if len(wave) == 0 {
		return nil
	}
	sent := make([]*publishing, len(wave))
	for n, i := range wave {
		sent[n] = c.encoded[i]
	}
	results, why := ch.send(ctx, c.p.closed, sent)
	left := c.settle(ch.conn, wave, results)
	if why == nil {
		return nil
	}
	s.drop()
	if !errors.Is(why, errException) {
		return stopped(ctx, ch.conn, why)
	}
	renewed := c.renew(ch.conn, why)
	switch {
	case renewed: // the next wave tries the new credential
	case len(left) == 1:
		c.blame(ch.conn, left[0], why)
		c.alone = false
	default:
		c.alone = true
	}
	return nil
}

// renew retires conn if err is a refusal that a new credential may fix, and reports whether it did.
// The next wave then reconnects. A call reconnects at most once for this reason.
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
	conn.known.Delete(c.encoded[culprit].place())
	err, refused := c.explain(why, culprit), isCode(why, amqp.AccessRefused)
	for i := range c.Messages {
		alsoRefused := refused && !c.Settled(i) && c.Messages[i].Topic == c.Messages[culprit].Topic
		if i == culprit || alsoRefused {
			c.Settle(i, err)
		}
	}
}

// prepare fails the messages that would make the server close the channel or connection, and returns
// the rest. If it returns an error, the whole call fails.
func (c *call) prepare(ctx context.Context, conn *connection, wave []int) ([]int, error) {
	var rest []int
	checked := make(map[place]error)
	for _, i := range wave {
		s := c.encoded[i]
		err, known := checked[s.place()]
		if !known {
			err = conn.check(ctx, c.p, s)
			checked[s.place()] = err
		}
		if isUnanswered(err) {
			return nil, stopped(ctx, conn, err)
		}
		if !known {
			renewed := c.renew(conn, err)
			if renewed {
				return nil, nil
			}
		}
		most := conn.amqp.Config.FrameSize
		switch {
		case err != nil:
			c.Settle(i, c.explain(err, i))
		case most > 0 && s.headers > most:
			c.Settle(i, relay.Permanent(fmt.Errorf("rabbitmq publisher: topic %q: headers and other attributes have up to %d bytes, and the server's frame size is %d: shorten the headers, or raise frame_max", c.Messages[i].Topic, s.headers, most)))
		default:
			rest = append(rest, i)
		}
	}
	return rest, nil
}

// settle records a wave's outcomes and returns the messages whose outcome is unknown.
func (c *call) settle(conn *connection, wave []int, results []result) (left []int) {
	for n, i := range wave {
		r := &results[n]
		switch topic := c.Messages[i].Topic; {
		case r.returned != nil:
			c.Settle(i, c.unroutable(conn, i, r.returned))
		case r.nacked:
			c.Settle(i, relay.Backpressure(fmt.Errorf("rabbitmq publisher: topic %q: a queue is full or has failed (nack): check its consumers and its length limit", topic)))
		case r.acked:
			c.Settle(i, nil)
			c.p.missing.Found(topic)
		default:
			left = append(left, i)
		}
	}
	return left
}

package amqp1

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// A call is one call of Publish.
type call struct {
	*waves.Call
	p         *Publisher
	addresses []string
	again     []bool // the message has met a link that had ended
}

func (p *Publisher) newCall(messages []relay.Message) *call {
	return &call{waves.NewCall(name, p.life.Done(), messages), p, make([]string, len(messages)), make([]bool, len(messages))}
}

// Publish implements [relay.Publisher]. It sends to all addresses at once.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	c := p.newCall(messages)
	for i := range messages {
		var err error
		c.addresses[i], err = p.address(&messages[i])
		if err != nil {
			c.refuse(i, err)
		}
	}
	return c.Run(ctx, func(open []int) error {
		var senders sync.WaitGroup
		for address, batch := range c.wave(open) {
			senders.Go(func() { c.send(ctx, p.link(address), batch) }) //nolint:contextcheck // a link outlives the call
		}
		senders.Wait()
		return nil
	})
}

// refuse fails a message that cannot be sent.
func (c *call) refuse(i int, err error) {
	c.Settle(i, relay.Permanent(fmt.Errorf("%s: topic %q: %w", name, c.Messages[i].Topic, err)))
}

// A batch is the messages of a wave for one address.
type batch struct {
	indexes   []int
	encoded   []*amqp.Message
	deadlines []time.Time
}

// wave encodes the first open message of each key, and groups the results by address.
func (c *call) wave(open []int) map[string]batch {
	batches, taken := make(map[string]batch), make(map[string]bool, len(open))
	for _, i := range open {
		m := &c.Messages[i]
		if m.HasKey() {
			if taken[m.Key] {
				continue
			}
			taken[m.Key] = true
		}
		encoded, err := c.p.encode(m, c.addresses[i])
		if err != nil {
			c.refuse(i, err)
			continue
		}
		b := batches[c.addresses[i]]
		batches[c.addresses[i]] = batch{append(b.indexes, i), append(b.encoded, encoded), append(b.deadlines, m.Deadline)}
	}
	return batches
}

// send sends a batch, settles its messages and leaves l. It returns when ctx ends, even if the client is blocked.
func (c *call) send(ctx context.Context, l *link, b batch) {
	defer c.p.leave(l)
	var attached bool // before this call
	select {
	case <-l.ready:
		attached = true
	default:
	}
	stop, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.life, func() { cancel(context.Cause(l.life)) })() //nolint:contextcheck // the link's end also ends the call

	var failed error // why the remaining messages are not sent
	results := make(chan written, len(b.encoded))
	select {
	case <-l.ready:
		go l.write(stop, b, results)
	case <-stop.Done():
		failed = context.Cause(stop)
	}
	var broken error
	for _, i := range b.indexes {
		var w written
		if failed == nil {
			w, failed = l.await(stop, results)
			if failed != nil {
				cancel(failed)
			}
		}
		err := failed
		if err == nil {
			err = w.outcome(stop)
		}
		if isBroken(err) {
			broken = err
		}
		// A broker may detach a link between calls. The next wave sends the message on a new one.
		staleLink := attached && w.err != nil && isDetached(w.err)
		if staleLink && !c.again[i] {
			c.again[i] = true
			continue
		}
		if blamesConnection(err) {
			c.p.replace(l)
		}
		c.Settle(i, c.explain(l, i, err))
	}
	if broken != nil {
		if condition(broken) == amqp.ErrCondUnauthorizedAccess { // the password may have changed
			c.p.retire(l.conn)
		}
		l.end(broken)
	}
	if ctx.Err() != nil {
		go l.conn.doubt() //nolint:contextcheck // the ping outlives the call
	}
}

package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/relay"
)

// Publish sends the messages and waits until they are acknowledged or ctx ends. Unacknowledged
// messages fail, but may still arrive. After a message fails, later messages of its key are not
// sent.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	if len(messages) == 0 {
		return nil
	}
	c := &call{p: p, messages: messages, states: make([]state, len(messages)), limits: make(map[string]int), topics: make(map[string]error)}
	for i := range messages {
		s := &c.states[i]
		s.record, s.size, s.err = p.encode(&messages[i])
		s.done = s.err != nil
	}
	if k, release, err := p.acquire(ctx, messages); err == nil {
		c.run(ctx, k)
		release()
	} else {
		c.fail(err)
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
	// limits caps the messages per wave for each topic in which the broker has refused a batch.
	limits map[string]int
	// topics holds the errors of the topics that the call has given up on.
	topics map[string]error
	// apart restricts each wave to one topic, to find out which topic made a transaction fail.
	apart bool
}

// state is a message's outcome so far.
type state struct {
	record *kgo.Record
	size   int
	done   bool
	err    error
}

type key struct {
	is   bool
	text string
}

var errFollows = errors.New("kafka publisher: not sent, because an earlier message of its key was not accepted")

// run sends the messages in waves until all are done. A wave is a group of messages that are sent together.
func (c *call) run(ctx context.Context, k *client) {
	for {
		wave := c.next(k)
		if len(wave) == 0 {
			return
		}
		select {
		case <-c.p.closed:
			c.fail(relay.Unavailable(fmt.Errorf("kafka publisher: %w", errClosed)))
			return
		default:
		}
		if ctx.Err() != nil {
			c.fail(fmt.Errorf("kafka publisher: not sent: %w", context.Cause(ctx)))
			return
		}
		if err := k.open(); err != nil {
			c.fail(err)
			return
		}
		if why := k.greet(ctx, c.p.closed); why != nil {
			k.drop()
			c.fail(c.stopped(ctx, why))
			return
		}
		records := make([]*kgo.Record, len(wave))
		for n, i := range wave {
			r := *c.states[i].record // the client takes ownership of the copy
			records[n] = &r
		}
		send := k.send
		if k.transactional {
			send = k.transact
		}
		results, why := send(ctx, c.p.closed, records)
		if k.transactional && !c.apart && c.blamesSeveral(ctx, wave, records, results) {
			c.apart = true
			continue
		}
		if why != nil {
			k.drop()
			if errors.Is(why, errEarly) {
				continue
			}
		}
		c.settle(ctx, k, wave, records, results)
		if why != nil {
			c.fail(c.stopped(ctx, why))
			return
		}
	}
}

// next returns the indexes of the next wave's messages, in order. A wave has at most one batch per
// topic, and a key's messages in it all have the same topic. Keys that have failed are skipped.
func (c *call) next(k *client) []int {
	type room struct{ messages, bytes int }
	rooms := make(map[string]*room)
	failed, waits := make(map[key]bool), make(map[key]bool)
	at := make(map[key]string)
	var wave []int
	for i := range c.states {
		s, m := &c.states[i], &c.messages[i]
		id := key{m.HasKey(), m.Key}
		if s.done {
			if s.err != nil && id.is {
				failed[id] = true
			}
			continue
		}
		topic := s.record.Topic
		if failed[id] {
			s.done, s.err = true, errFollows
			continue
		}
		if err := c.topics[topic]; err != nil {
			s.done, s.err = true, err
			failed[id] = id.is
			continue
		}
		r := rooms[topic]
		if r == nil {
			r = &room{len(c.states), c.p.cfg.MaxBytes - batchOverhead}
			switch {
			case c.apart && len(rooms) > 0:
				r.messages = 0
			case !k.transactional && (!k.known[topic] || k.kafka == nil):
				r.messages = 1 // the client does not know the topic's partitions yet
			}
			if limit, ok := c.limits[topic]; ok {
				r.messages = min(r.messages, limit)
			}
			rooms[topic] = r
		}
		full := r.messages < 1 || r.bytes < s.size
		if full {
			r.messages = 0 // later messages must not overtake
		}
		if elsewhere, ok := at[id]; full || id.is && (waits[id] || ok && elsewhere != topic) {
			waits[id] = id.is
			continue
		}
		r.messages--
		r.bytes -= s.size
		if id.is {
			at[id] = topic
		}
		wave = append(wave, i)
	}
	return wave
}

// settle records the outcomes of a wave.
func (c *call) settle(ctx context.Context, k *client, wave []int, records []*kgo.Record, results []result) {
	type partition struct {
		topic  string
		number int32
	}
	inBatch := make(map[partition]int)
	inWave := make(map[string]int)
	refused, accepted := make(map[string]bool), make(map[string]bool)
	for n := range wave {
		inWave[records[n].Topic]++
		if results[n].done {
			inBatch[partition{records[n].Topic, records[n].Partition}]++
		}
	}
	for n, i := range wave {
		s, r := &c.states[i], records[n]
		switch err := results[n].err; {
		case !results[n].done:
		case err == nil:
			s.done, accepted[r.Topic] = true, true
			k.known[r.Topic] = true // until the client is dropped
		case isRefusal(err) && inBatch[partition{r.Topic, r.Partition}] > 1:
			refused[r.Topic] = true // another record may be at fault
		default:
			s.done, s.err = true, c.explain(ctx, err, &c.messages[i], r.Topic)
			if isMissing(err) && ctx.Err() == nil {
				s.err = c.p.missing.Missing(r.Topic, s.err)
			}
			if !isRefusal(err) {
				c.topics[r.Topic] = s.err
			}
			if !relay.IsPermanent(s.err) {
				k.drop() // the outcome may not be known
			}
		}
	}
	for topic := range accepted {
		c.p.missing.Found(topic)
	}
	for topic, n := range inWave {
		switch limit, ok := c.limits[topic]; {
		case refused[topic]:
			c.limits[topic] = max(1, n/2)
		case ok && accepted[topic]: // not if another topic's failure aborted the records
			c.limits[topic] = 2 * limit
		}
	}
}

// blamesSeveral reports whether a failed transaction returned errors for several topics. Only one of
// those topics may be at fault.
func (c *call) blamesSeveral(ctx context.Context, wave []int, records []*kgo.Record, results []result) bool {
	blamed := make(map[string]bool)
	for n, i := range wave {
		err := results[n].err
		if err == nil || isRefusal(err) {
			continue
		}
		if err = c.explain(ctx, err, &c.messages[i], records[n].Topic); relay.IsBackpressure(err) || !relay.IsUnavailable(err) {
			blamed[records[n].Topic] = true
		}
	}
	return len(blamed) > 1
}

// fail fails all unfinished messages.
func (c *call) fail(err error) {
	for i := range c.states {
		if s := &c.states[i]; !s.done {
			s.done, s.err = true, err
		}
	}
}

// stopped returns the error for messages that a wave left unacknowledged.
func (c *call) stopped(ctx context.Context, why error) error {
	if errors.Is(why, errNoResponse) && ctx.Err() != nil {
		return fmt.Errorf("kafka publisher: %w: %w", why, context.Cause(ctx))
	}
	return relay.Unavailable(fmt.Errorf("kafka publisher: %w", why))
}

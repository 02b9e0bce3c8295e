package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// Publish sends the messages and waits until they are acknowledged or ctx ends. Unacknowledged
// messages fail, but may still arrive. After a message fails, later messages of its key are not
// sent.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	if len(messages) == 0 {
		return nil
	}
	c := &call{
		Call: waves.NewCall("kafka publisher", p.closed, messages),
		p:    p, records: make([]record, len(messages)), limits: make(map[string]int), topics: make(map[string]error),
	}
	for i := range messages {
		var err error
		c.records[i].Record, c.records[i].size, err = p.encode(&messages[i])
		if err != nil {
			c.Settle(i, err)
		}
	}
	k, release, err := p.acquire(ctx, messages)
	if err != nil {
		return c.Fail(err)
	}
	defer release()
	return c.Run(ctx, func(open []int) error { return c.send(ctx, k, c.next(k, open)) })
}

// call is one call of Publish.
type call struct {
	*waves.Call
	p       *Publisher
	records []record
	// limits caps the messages per wave for each topic in which the broker has refused a batch.
	limits map[string]int
	// topics holds the errors of the topics that the call has given up on.
	topics map[string]error
	// apart restricts each wave to one topic, to find out which topic made a transaction fail.
	apart bool
}

// record is an encoded message.
type record struct {
	*kgo.Record
	size int
}

// send sends a wave and settles what the broker has answered. An error ends the call.
func (c *call) send(ctx context.Context, k *client, wave []int) error {
	if len(wave) == 0 {
		return nil
	}
	if err := k.open(); err != nil {
		return err
	}
	if why := k.greet(ctx, c.p.closed); why != nil {
		k.drop()
		return stopped(ctx, why)
	}
	wave = c.Admit(ctx, wave)
	if len(wave) == 0 {
		return nil
	}
	records := make([]*kgo.Record, len(wave))
	for n, i := range wave {
		r := *c.records[i].Record // the client takes ownership of the copy
		records[n] = &r
	}
	send := k.send
	if k.transactional {
		send = k.transact
	}
	results, why := send(ctx, c.p.closed, records)
	if k.transactional && !c.apart && c.blamesSeveral(ctx, wave, records, results) {
		c.apart = true
		return nil
	}
	if why != nil {
		k.drop()
		if errors.Is(why, errEarly) {
			return nil
		}
	}
	c.settle(ctx, k, wave, records, results)
	if why != nil {
		return stopped(ctx, why)
	}
	return nil
}

// next chooses the next wave among the open messages, in order. A wave has at most one batch per
// topic, and a key's messages in it all have the same topic. It fails the messages of topics that the call has given up on.
func (c *call) next(k *client, open []int) []int {
	type room struct{ messages, bytes int }
	type key struct {
		is   bool
		text string
	}
	rooms := make(map[string]*room)
	failed, waits := make(map[key]bool), make(map[key]bool)
	at := make(map[key]string)
	var wave []int
	for _, i := range open {
		s, m := &c.records[i], &c.Messages[i]
		id, topic := key{m.HasKey(), m.Key}, s.Topic
		if failed[id] {
			continue
		}
		if err := c.topics[topic]; err != nil {
			c.Settle(i, err)
			failed[id] = id.is
			continue
		}
		r := rooms[topic]
		if r == nil {
			r = &room{len(open), c.p.cfg.MaxBytes - batchOverhead}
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
		earlier, inWave := at[id]
		mayOvertake := waits[id] || inWave && earlier != topic
		if full || id.is && mayOvertake {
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
	inBatch := make(map[partitionOf]int)
	inWave := make(map[string]int)
	refused, accepted := make(map[string]bool), make(map[string]bool)
	for n := range wave {
		inWave[records[n].Topic]++
		if results[n].done {
			inBatch[partitionOf{records[n].Topic, records[n].Partition}]++
		}
	}
	for n, i := range wave {
		r := records[n]
		switch err := results[n].err; {
		case !results[n].done:
		case err == nil:
			c.Settle(i, nil)
			accepted[r.Topic] = true
			k.known[r.Topic] = true // until the client is dropped
		case isRefusal(err) && inBatch[partitionOf{r.Topic, r.Partition}] > 1:
			refused[r.Topic] = true // another record may be at fault
		default:
			outcome := c.explain(ctx, err, &c.Messages[i], r.Topic)
			if isMissing(err) && ctx.Err() == nil {
				outcome = c.p.missing.Missing(r.Topic, outcome)
			}
			c.Settle(i, outcome)
			if !isRefusal(err) {
				c.topics[r.Topic] = outcome
			}
			if !relay.IsPermanent(outcome) {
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
		err = c.explain(ctx, err, &c.Messages[i], records[n].Topic)
		if relay.IsBackpressure(err) || !relay.IsUnavailable(err) {
			blamed[records[n].Topic] = true
		}
	}
	return len(blamed) > 1
}

// stopped returns the error for messages that a wave left unacknowledged.
func stopped(ctx context.Context, why error) error {
	if errors.Is(why, errNoResponse) && ctx.Err() != nil {
		return fmt.Errorf("kafka publisher: %w: %w", why, context.Cause(ctx))
	}
	return relay.Unavailable(fmt.Errorf("kafka publisher: %w", why))
}

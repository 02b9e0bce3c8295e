package nats

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// Publish sends the messages and waits until they are acknowledged or ctx ends. Unacknowledged
// messages fail, but may still arrive.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	p.listStreams(ctx)
	errs := p.publish(ctx, messages, p.encode)

	// A cluster's leader records an id before it stores the message. Some versions keep the id if they then refuse
	// the message, and turn its retries away for the whole duplicate window. So such a retry goes again without the id.
	var places []int
	var again []relay.Message
	for i, err := range errs {
		if errors.Is(err, errOnlyID) {
			places = append(places, i)
			again = append(again, messages[i])
		}
	}
	if len(again) == 0 {
		return errs
	}
	for n, err := range p.publish(ctx, again, p.encodeWithoutID) {
		if err != nil {
			err = fmt.Errorf("%w (sent again without Nats-Msg-Id, which the stream knows without a sequence)", err)
		}
		errs[places[n]] = err
	}
	return errs
}

// publish sends each message once.
func (p *Publisher) publish(ctx context.Context, messages []relay.Message, encode func(*relay.Message) (*nats.Msg, error)) []error {
	errs := make([]error, len(messages))
	ready := make([]prepared, 0, len(messages))
	began := time.Now()
	for i := range messages {
		msg, err := encode(&messages[i])
		if err == nil {
			err = p.checkRefused(ctx, messages[i].Topic, msg.Subject, began)
		}
		errs[i] = err
		if err == nil {
			ready = append(ready, prepared{i, msg, messages[i].Deadline, began})
		}
	}
	sent := make(chan sending, len(ready))
	go p.send(ctx, ready, sent)
	missing := make(map[string]error)
	for n := range ready {
		s, ok := p.next(ctx, sent)
		if !ok {
			for _, rest := range ready[n:] {
				errs[rest.place] = p.ended(ctx, messages[rest.place].Topic)
			}
			go p.abandon(len(ready)-n, sent)
			break
		}
		errs[s.place] = p.outcome(ctx, s, messages[s.place].Topic, missing)
	}
	return errs
}

// prepared is an encoded message.
type prepared struct {
	place    int
	msg      *nats.Msg
	deadline time.Time
	began    time.Time // the start of its call
}

// sending is the result of handing one message to the client: a pending acknowledgement or an error.
type sending struct {
	prepared
	ack  jetstream.PubAckFuture
	err  error
	slot bool // whether the message holds a slot of the window
}

// send hands the messages to the client in order. It runs in its own goroutine, because a write
// to a full socket cannot be canceled.
func (p *Publisher) send(ctx context.Context, messages []prepared, sent chan<- sending) {
	for _, m := range messages {
		s := sending{prepared: m}
		s.ack, s.slot, s.err = p.hand(ctx, m)
		sent <- s
	}
}

func (p *Publisher) hand(ctx context.Context, m prepared) (ack jetstream.PubAckFuture, slot bool, err error) {
	select {
	case p.window <- struct{}{}:
	case <-ctx.Done():
		return nil, false, context.Cause(ctx)
	case <-p.closed:
		return nil, false, waves.ErrClosed
	}
	if ctx.Err() != nil { // the context ended just as a slot became free
		return nil, true, context.Cause(ctx)
	}
	if !p.conn.IsConnected() {
		return nil, true, errDisconnected
	}
	allowed := passthrough.PermitOf(ctx).Use(m.deadline)
	if !allowed {
		return nil, true, passthrough.ErrRecalled
	}
	ack, err = p.js.PublishMsgAsync(m.msg, jetstream.WithRetryAttempts(0))
	if err != nil && errors.Is(err, os.ErrDeadlineExceeded) {
		// Only part of a message was written, so the connection cannot carry further messages.
		_ = p.conn.ForceReconnect()
	}
	return ack, true, err
}

// next returns the next message that was handed to the client.
func (p *Publisher) next(ctx context.Context, sent <-chan sending) (s sending, ok bool) {
	select {
	case s := <-sent:
		return s, true
	default:
	}
	select {
	case s := <-sent:
		return s, true
	case <-ctx.Done():
	case <-p.closed:
	}
	return sending{}, false
}

// abandon frees the slots of n messages that the call no longer waits for.
func (p *Publisher) abandon(n int, sent <-chan sending) {
	for range n {
		p.release(<-sent)
	}
}

func (p *Publisher) release(s sending) {
	if s.slot {
		<-p.window
	}
}

// outcome waits for a message's acknowledgement. For the length of the call, missing caches the
// error of each subject for which no stream answered.
func (p *Publisher) outcome(ctx context.Context, s sending, topic string, missing map[string]error) error {
	defer p.release(s)
	err := s.err
	if err == nil {
		select {
		case ack := <-s.ack.Ok():
			return p.acknowledged(ctx, ack, topic, s.prepared)
		case err = <-s.ack.Err():
		case <-ctx.Done():
			select {
			case ack := <-s.ack.Ok():
				return p.acknowledged(ctx, ack, topic, s.prepared)
			case err = <-s.ack.Err():
			default:
				return p.unanswered(ctx, topic, s.msg.Subject)
			}
		case <-p.closed:
			return p.ended(ctx, topic)
		}
	}
	if errors.Is(err, jetstream.ErrNoStreamResponse) {
		why, known := missing[s.msg.Subject]
		if !known {
			why = p.whyNoStream(ctx, topic, s.msg.Subject)
			missing[s.msg.Subject] = why
		}
		return why
	}
	return p.explain(err, topic, s.msg)
}

// acknowledged accepts a message, even as a duplicate, only if the stream gave it a sequence number.
// A 2.10 cluster records an id before it stores the message. It then answers a retry as a duplicate
// with sequence 0, even if it never stores the first try.
func (p *Publisher) acknowledged(ctx context.Context, ack *jetstream.PubAck, topic string, m prepared) error {
	p.missing.Found(m.msg.Subject)
	p.denied.Delete(m.msg.Subject)
	p.deaf.Store(false)
	if ack.Sequence == 0 {
		return fmt.Errorf("nats publisher: topic %q: %w", topic, errOnlyID)
	}
	return p.checkAck(ctx, ack, topic, m.began)
}

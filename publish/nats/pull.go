package nats

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/receive"
)

const (
	batchBytes = 4 << 20
	pullFor    = time.Second          // how long a pull stays open; each pull renews the pin
	lull       = 5 * time.Millisecond // how long a batch waits for a message that the server has announced
	pinHeader  = "Nats-Pin-Id"
)

// puller takes deliveries from a durable. Unlike the client's own iterators, it limits both
// messages and bytes, and returns whatever has arrived. It promises no order.
type puller struct {
	*durable
	cfg      *jetstream.ConsumerConfig
	inbox    string
	sub      *nats.Subscription
	arrived  chan *nats.Msg
	pin      string // the id that the server gave this instance, if any
	maxBytes int

	pulls        int // the number of the last pull
	count, bytes int // how much the last pull may still deliver
}

func newPuller(d *durable, cfg *jetstream.ConsumerConfig) (p *puller, err error) {
	p = &puller{
		durable: d, cfg: cfg, inbox: d.conn.NewInbox() + ".", arrived: make(chan *nats.Msg, 3*receive.Batch),
		maxBytes: min(batchBytes, cmp.Or(cfg.MaxRequestMaxBytes, batchBytes)),
	}
	p.sub, err = d.conn.ChanSubscribe(p.inbox+"*", p.arrived)
	return p, err
}

func (p *puller) open() bool { return p.count > 0 && p.bytes > 0 }

// pull asks for a batch, unless a pull is open.
func (p *puller) pull() error {
	if p.open() {
		return nil
	}
	p.pulls++
	p.count, p.bytes = min(receive.Batch, cmp.Or(p.cfg.MaxRequestBatch, receive.Batch)), p.maxBytes
	request := map[string]any{"batch": p.count, "max_bytes": p.bytes, "expires": min(pullFor, cmp.Or(p.cfg.MaxRequestExpires, pullFor))}
	if len(p.cfg.PriorityGroups) > 0 {
		request["group"], request["id"] = p.cfg.PriorityGroups[0], p.pin
	}
	return p.conn.PublishRequest(p.subject("CONSUMER.MSG.NEXT."+p.Stream+"."+p.Durable), p.inbox+strconv.Itoa(p.pulls), encodeRequest(request))
}

// next waits for a delivery, and returns it with those that follow at once. It returns nothing if a pull ends
// without one. It returns what it has even with an error.
func (p *puller) next(ctx context.Context) (batch []*message, err error) {
	if err := p.pull(); err != nil {
		return nil, err
	}
	timer := time.NewTimer(pullFor + answerTimeout)
	defer timer.Stop()
	for more := true; ; {
		if !p.open() || !more && len(p.arrived) == 0 {
			return batch, nil
		} else if len(batch) > 0 {
			timer.Reset(lull)
		}
		select {
		case <-ctx.Done():
			return batch, ctx.Err()
		case <-timer.C:
			if len(batch) > 0 {
				return batch, nil
			} else if len(p.arrived) == 0 {
				return nil, fmt.Errorf("%v does not answer: check its servers", p.durable)
			}
			timer.Reset(pullFor + answerTimeout)
		case msg := <-p.arrived:
			if msg.Reply == "" {
				if err := p.status(msg); err != nil {
					return batch, err
				}
				continue
			}
			meta, err := msg.Metadata()
			if err != nil {
				return batch, err
			}
			if pins := msg.Header[pinHeader]; len(pins) > 0 && p.cfg.PriorityPolicy == jetstream.PriorityPolicyPinned {
				p.pin = pins[len(pins)-1]
			}
			p.count--
			p.bytes -= msg.Size()
			more = meta.NumPending > 0
			batch = append(batch, &message{Msg: msg, seq: meta.Sequence.Stream, time: meta.Timestamp, number: meta.Sequence.Consumer, more: more})
		}
	}
}

// status handles the server's notice that a pull has ended.
func (p *puller) status(msg *nats.Msg) error {
	if msg.Subject != p.inbox+strconv.Itoa(p.pulls) {
		return nil
	}
	p.count = 0
	code, text := msg.Header.Get("Status"), msg.Header.Get("Description")
	switch {
	case code == "408", text == "Batch Completed":
	case code == "423": // the pin has moved
		p.pin = ""
	case strings.Contains(text, "Exceeds MaxBytes"):
		if p.bytes < p.maxBytes {
			break
		}
		// One message is larger than a whole batch.
		limit := cmp.Or(p.cfg.MaxRequestMaxBytes, math.MaxInt32)
		if p.maxBytes >= limit {
			return fmt.Errorf("a message is too large for %v: raise the durable's max_bytes", p.durable)
		}
		p.maxBytes += min(p.maxBytes, limit-p.maxBytes)
	default:
		return fmt.Errorf("%v ended a pull: %s", p.durable, cmp.Or(text, "it is gone or has no leader"))
	}
	return nil
}

// ack acknowledges stored deliveries. If an acknowledgement is lost, the message comes again.
func (p *puller) ack(batch []*message) error {
	for _, m := range batch {
		if err := m.Respond(nil); err != nil {
			return err
		}
	}
	return nil
}

// leave gives back the pin and the deliveries that are not stored, so that another instance need not wait for
// them. If that fails, they time out.
func (p *puller) leave(ctx context.Context, batch []*message) {
	_ = p.sub.Unsubscribe()
	for _, m := range batch {
		_ = m.Nak()
	}
	for len(p.arrived) > 0 {
		_ = (<-p.arrived).Nak()
	}
	if p.pin != "" {
		_ = p.ask(context.WithoutCancel(ctx), time.Second, "CONSUMER.UNPIN."+p.Stream+"."+p.Durable, map[string]any{"group": p.cfg.PriorityGroups[0]}, &struct{}{})
	}
}

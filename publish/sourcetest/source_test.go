package sourcetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/receive"
)

// A flaw is a mistake that a source makes on purpose.
type flaw string

// source reads from the first unacknowledged message. Without a flaw, any number of instances leave no gap.
type source struct {
	flaw              flaw
	addr, topic, name string
	calls             int // of Receive
}

// A lateSource claims that it can start at a time.
type lateSource struct {
	*source
	passthrough.Applies
}

func (s lateSource) StartingAt(time.Time) receive.Source { return s }

func (s *source) String() string {
	if s.flaw == "shows its secret" {
		return "user:" + secret + "@" + s.addr
	}
	return s.addr
}

func (s *source) Receive(ctx context.Context, sink receive.Sink) error {
	s.calls++
	switch {
	case s.flaw == "reports before it connects":
		sink.Waiting(-1)
	case s.flaw == "connects only once" && s.calls > 1:
		return errors.New("the connection is closed")
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.addr)
	if err != nil {
		return err
	}
	c := &connection{source: s, client: rpc.NewClient(conn), sink: sink}
	if s.flaw != "stays connected" {
		defer c.client.Close()
	}
	defer c.background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for err == nil {
		err = cmp.Or(c.step(ctx), ctx.Err())
	}
	switch s.flaw {
	case "has a lock that does not expire":
		_, _ = c.do(context.WithoutCancel(ctx), Request{Unlock: true})
	case "tells its secret":
		err = fmt.Errorf("%s: %w", secret, err)
	case "hides errors":
		err = nil
	}
	return err
}

type connection struct {
	*source
	client     *rpc.Client
	sink       receive.Sink
	background sync.WaitGroup
	steps      int
}

func (c *connection) do(ctx context.Context, r Request) (*Answer, error) {
	if r.Topic = c.topic; c.flaw == "has a lock that does not expire" || c.flaw == "never unlocks" {
		r.Owner = c.name
	}
	var timeout <-chan time.Time // a broken source has none, so that a slow machine adds no second fault
	switch c.flaw {
	case "":
		timeout = time.After(backoff.Ceiling(c.calls, time.Second, time.Minute))
	case "ignores its context":
		ctx = context.WithoutCancel(ctx)
	}
	a := new(Answer)
	select {
	case call := <-c.client.Go("Broker.Do", r, a, nil).Done:
		return a, call.Error
	case <-timeout:
		return nil, errors.New("the broker does not answer")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// step fetches, stores and acknowledges one batch.
func (c *connection) step(ctx context.Context) error {
	c.steps++
	past := receive.MemoryOf(c.sink).Past()
	r := Request{Most: receive.Batch, Identity: past.Identity, Resume: past.Resume}
	switch c.flaw {
	case "starts over":
		r.Resume = time.Time{}
	case "competes with other instances":
		r.Unsent, r.Most = true, 12 // small batches make the instances share every burst
	case "stores concurrently":
		r.Unsent = true
	case "skips messages when it reconnects":
		if c.calls > 1 && c.steps == 1 {
			_, _ = c.do(ctx, Request{Most: 1 << 30})
		}
		r.Unsent = c.calls > 1
	case "takes one at a time":
		r.Most = 1
	case "takes everything":
		r.Most = 1 << 30
	case "never acknowledges":
		r.Unsent, r.Most = c.steps > 1, 1<<30
	}
	a, err := c.do(ctx, r)
	if err == nil {
		err = c.reportLosses(ctx, *a, past)
	}
	if r.Mend = true; err == nil && a.wrong() {
		a, err = c.do(ctx, r)
	}
	if err != nil {
		return err
	}
	if c.flaw == "chokes" && slices.ContainsFunc(a.Messages, func(d receive.Delivery) bool { return len(d.Headers) > 0 }) {
		return errors.New("the client cannot read a message")
	}
	c.report(a.Waiting)
	if len(a.Messages) == 0 || c.flaw == "waits for a full batch" && len(a.Messages) < 100 {
		backoff.Sleep(ctx, 20*time.Millisecond)
		return nil
	}
	ack := Request{Ack: a.End, Log: a.Log}
	switch c.flaw {
	case "acknowledges first":
		_, _ = c.do(ctx, ack)
	case "never acknowledges":
		ack.Ack = 0
	case "stores concurrently":
		c.background.Go(func() { _ = c.sink.Store(ctx, a.Messages) })
		return nil
	}
	if err := c.sink.Store(ctx, c.damage(a.Messages)); err != nil {
		switch c.flaw {
		case "acknowledges a failure":
			_, _ = c.do(ctx, ack)
		case "ignores a failure":
			backoff.Sleep(ctx, 20*time.Millisecond)
			return nil
		}
		return err
	}
	_, err = c.do(ctx, ack)
	return err
}

func (c *connection) reportLosses(ctx context.Context, a Answer, past receive.Past) error {
	found := a.Dropped > 0 || a.CutBack || a.Shared || a.Joined && !past.Resume.IsZero()
	if c.flaw == "hides losses" || !found && c.flaw != "invents losses" && c.flaw != "misdates losses" {
		return nil
	}
	if c.flaw == "miscounts losses" {
		a.Dropped++
	}
	loss := receive.Loss{ID: fmt.Sprint(a.At), Topic: c.topic, Messages: int64(a.Dropped), Reason: "the position was wrong"}
	if c.flaw == "misdates losses" {
		loss.Since = time.Now().Add(time.Hour)
	}
	return receive.MemoryOf(c.sink).Lost(ctx, loss)
}

func (c *connection) report(waiting int) {
	switch {
	case c.flaw == "reports once" && c.steps > 1:
	case c.flaw == "always reports zero":
		c.sink.Waiting(0)
	case c.flaw == "never reports zero":
		c.sink.Waiting(int64(waiting + 1))
	default:
		c.sink.Waiting(int64(waiting))
	}
}

func (s *source) damage(batch []receive.Delivery) []receive.Delivery {
	for i := range batch {
		switch d := &batch[i]; s.flaw {
		case "trims bodies":
			d.Body = bytes.TrimSpace(d.Body)
		case "drops headers":
			d.Headers = nil
		case "drops keys":
			d.Key = ""
		case "mends headers":
			for j := range d.Headers {
				d.Headers[j].Value = strings.ToValidUTF8(d.Headers[j].Value, "?")
			}
		case "invents IDs":
			d.ID = uuid.NewString()
		case "hashes IDs":
			d.ID = uuid.NewSHA1(uuid.Nil, d.Body).String()
		case "uses positions as IDs":
			d.ID = path.Base(d.ID)
		}
	}
	switch s.flaw {
	case "reorders":
		slices.Reverse(batch)
	case "drops garbage":
		return slices.DeleteFunc(batch, func(d receive.Delivery) bool { return decode(&d).ID == uuid.Nil })
	}
	return batch
}
